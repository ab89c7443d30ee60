/** Gives the backup the newest master key before the older ones are retired. */
import { BackupClient } from '../../../client/features/backup/backups.ts';
import type { MasterKeyUser } from '../../commands/master-keys.ts';

export const MASTER_KEY_USER: MasterKeyUser = {
  keyIn: ({ backup }) => backup?.masterKey,
  release: async (admin, { backup }, keys) => {
    if (backup != null) await new BackupClient(admin).retireKeys(keys.newest.id, keys.ids);
  },
};
