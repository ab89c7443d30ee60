/** Settings that control where and how compute nodes write backups. */
import type { BackupSettings } from '../../../compute-node/features/backup/config.ts';
import { isVolumePattern } from '../../../src/access/roles.ts';
import { parseLocation } from '../../../src/adapters/object-store/location.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { type EncryptionSettings, keySourceOf } from '../../../src/adapters/encryption/key-source.ts';
import { type Settings, wholeNumber } from '../../process/settings.ts';
import type { FeatureSettings } from '../../process/feature-settings.ts';

const MAX_INTERVAL_MS = 3_600_000;

export const BACKUP_SETTINGS = {
  backup: {
    key: 'backup',
    placeholder: 'URL',
    help: "back up continuously to a directory or to s3://BUCKET/PREFIX; default: the cluster's store",
    parse: (value: string) => parseLocation(value).url,
  },
  backupDays: {
    key: 'backupDays',
    placeholder: 'N',
    help: "days for which every point in time stays restorable; default: the cluster's, at first 35",
    parse: wholeNumber(1),
  },
  backupVolumes: {
    key: 'backupVolumes',
    placeholder: 'LIST',
    help: "volumes to back up, such as main,app-*; default: the cluster's, at first all",
    parse: patterns,
  },
  backupIntervalMs: {
    key: 'backupIntervalMs',
    placeholder: 'MS',
    help: 'how long commits are collected for one upload; default 500',
    parse: wholeNumber(1, MAX_INTERVAL_MS),
  },
  backupVerifyMs: {
    key: 'backupVerifyMs',
    placeholder: 'MS',
    help: 'interval between trial restores of a changed volume, 0 to disable them; default a week',
    parse: wholeNumber(0),
  },
} as const;

export const NODE_SETTINGS: FeatureSettings<typeof BACKUP_SETTINGS> = {
  before: 'encryptionKeyFile',
  definitions: BACKUP_SETTINGS,
  configOf: (settings) => ({ backup: backupConfigOf(settings) }),
};

/** Throws BAD_REQUEST. */
function backupConfigOf(settings: Settings<typeof BACKUP_SETTINGS> & EncryptionSettings): BackupSettings {
  return {
    url: settings.backup,
    days: settings.backupDays,
    volumes: settings.backupVolumes,
    intervalMs: settings.backupIntervalMs,
    verifyMs: settings.backupVerifyMs,
    keySource: keySourceOf(settings),
  };
}

function patterns(value: string): readonly string[] {
  const all = value.split(',').map((pattern) => pattern.trim());
  if (all.every(isVolumePattern)) return all;
  throw badRequest(`"${value}" is not a valid list of volumes`, {
    nextStep: 'Use names or patterns with *, separated by commas: main,app-*.',
  });
}
