/** `tidemark backup` and `restore`, the settings of backups, and their part of the status. */
import type { CommandFeature } from '../../commands/feature.ts';

export const backupFeature: CommandFeature = {
  name: 'backup',
  needs: ['import'],
  commands: [
    {
      names: ['backup'],
      group: 'Back up and replicate',
      before: 'global',
      load: async () => (await import('./backup.ts')).addBackupCommand,
    },
    {
      names: ['restore'],
      group: 'Back up and replicate',
      before: 'global',
      load: async () => (await import('./restore.ts')).addRestoreCommand,
    },
  ],
  nodeSettings: async () => (await import('./backup-settings.ts')).NODE_SETTINGS,
  up: async () => (await import('./up.ts')).UP_PART,
  status: async () => (await import('./status.ts')).STATUS_PART,
  masterKeyUser: async () => (await import('./master-keys.ts')).MASTER_KEY_USER,
};
