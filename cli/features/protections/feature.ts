/** A cluster's protections in the status, and their check before a master key is retired. */
import type { CommandFeature } from '../../commands/feature.ts';

export const protectionsFeature: CommandFeature = {
  name: 'protections',
  needs: ['backup'],
  status: async () => (await import('./status.ts')).STATUS_PART,
  masterKeyUser: async () => (await import('./master-keys.ts')).MASTER_KEY_USER,
};
