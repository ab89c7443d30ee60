/** `tidemark salvage`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const salvageFeature: CommandFeature = {
  name: 'salvage',
  needs: ['backup'],
  commands: [
    {
      names: ['salvage'],
      group: 'Back up and replicate',
      before: 'global',
      load: async () => (await import('./command.ts')).addSalvageCommand,
    },
  ],
};
