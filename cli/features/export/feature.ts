/** `tidemark export`. */
import type { CommandFeature } from '../../commands/feature.ts';

export const exportFeature: CommandFeature = {
  name: 'export',
  needs: [],
  commands: [
    {
      names: ['export'],
      group: 'Get started',
      load: async () => (await import('./export.ts')).addExportCommand,
    },
  ],
};
