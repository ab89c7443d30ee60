/** `tidemark deploy`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const deployFeature: CommandFeature = {
  name: 'deploy',
  needs: ['diff'],
  commands: [
    {
      names: ['deploy'],
      group: 'Change the schema',
      load: async () => (await import('./deploy.ts')).addDeployCommand,
    },
  ],
};
