/** `tidemark global`, the settings of regions, and the regions in the status. */
import type { CommandFeature } from '../../commands/feature.ts';

export const globalFeature: CommandFeature = {
  name: 'global',
  needs: [],
  commands: [
    {
      names: ['global'],
      group: 'Back up and replicate',
      load: async () => (await import('./global.ts')).addGlobalCommand,
    },
  ],
  nodeSettings: async () => (await import('./region-settings.ts')).NODE_SETTINGS,
  up: async () => (await import('./region-settings.ts')).UP_PART,
  status: async () => (await import('./status.ts')).STATUS_PART,
};
