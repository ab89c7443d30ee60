/** The setting that balances the load, and the load and moves in the status. */
import type { CommandFeature } from '../../commands/feature.ts';

export const balanceFeature: CommandFeature = {
  name: 'balance',
  needs: [],
  nodeSettings: async () => (await import('./settings.ts')).NODE_SETTINGS,
  status: async () => (await import('./status.ts')).STATUS_PART,
};
