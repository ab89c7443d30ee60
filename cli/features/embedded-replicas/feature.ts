/** The setting of embedded replicas. */
import type { CommandFeature } from '../../commands/feature.ts';

export const EMBEDDED_REPLICAS: CommandFeature = {
  name: 'embedded-replicas',
  needs: [],
  nodeSettings: async () => (await import('./settings.ts')).NODE_SETTINGS,
};
