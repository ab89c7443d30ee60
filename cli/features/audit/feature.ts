/** The settings of the audit log. */
import type { CommandFeature } from '../../commands/feature.ts';

export const auditFeature: CommandFeature = {
  name: 'audit',
  needs: [],
  nodeSettings: async () => (await import('./settings.ts')).NODE_SETTINGS,
};
