/** `tidemark migrate`, and the replay of its folders in `tidemark deploy verify`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const migrateFeature: CommandFeature = {
  name: 'migrate',
  needs: ['deploy', 'diff'],
  commands: [
    {
      names: ['migrate'],
      group: 'Change the schema',
      before: 'deploy',
      load: async () => (await import('./migrate.ts')).addMigrateCommand,
    },
  ],
  extensions: [
    { names: ['deploy'], load: async () => (await import('./verify-replay.ts')).extendDeployVerify },
  ],
};
