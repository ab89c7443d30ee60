/** The option `backup` of `open()`, the last uploads of an application, and the calls of the backup routes. */
import { limitsOf } from '../../../compute-node/features/backup/config.ts';
import { refuseUnknownOptions } from '../../../src/base/unknown-names.ts';
import { uploadBeforeExit } from './last-uploads.ts';
import type { ClientFeature } from '../../feature.ts';

export const backupFeature: ClientFeature = {
  name: 'backup',
  needs: ['import'],
  options: ['backup'],
  check: ({ backup }) => {
    refuseUnknownOptions('backup', backup, {
      url: true,
      days: true,
      volumes: true,
      intervalMs: true,
      verifyMs: true,
    });
    if (backup != null) limitsOf({ ...backup, keySource: null });
  },
  nodeOptions: ({ config, keySource }) => ({ backup: { ...config.backup, keySource } }),
  attach: ({ features: { backup } }) => (backup === null ? () => {} : uploadBeforeExit(backup.volumes)),
};
