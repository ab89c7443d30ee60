/** The setting of embedded replicas. */
import type { CommandFeature } from '../../commands/feature.ts';

export const embeddedReplicasFeature: CommandFeature = {
  name: 'embedded-replicas',
  needs: [],
  nodeSettings: async () => (await import('./settings.ts')).NODE_SETTINGS,
};
