/** `tidemark log` and `tidemark changes`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const changesFeature: CommandFeature = {
  name: 'changes',
  needs: [],
  commands: [
    { names: ['log'], group: 'Clone and undo', load: async () => (await import('./log.ts')).addLogCommand },
    {
      names: ['changes'],
      group: 'Connect other tools',
      load: async () => (await import('./changes.ts')).addChangesCommand,
    },
  ],
};
