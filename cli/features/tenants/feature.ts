/** The commands for customers' volumes: usage, restrictions and bound tokens. */
import type { CommandFeature } from '../../commands/feature.ts';

export const tenantsFeature: CommandFeature = {
  name: 'tenants',
  needs: [],
  commands: [
    {
      names: ['usage'],
      group: 'Manage customers',
      load: async () => (await import('./usage.ts')).addUsageCommand,
    },
    {
      names: ['block', 'unblock', 'protect', 'unprotect', 'restrictions'],
      group: 'Manage customers',
      load: async () => (await import('./restrictions.ts')).addRestrictionCommands,
    },
  ],
  extensions: [
    { names: ['token'], load: async () => (await import('./token.ts')).extendToken },
    { names: ['volumes'], load: async () => (await import('./volumes.ts')).extendVolumes },
  ],
};
