/** What a compute node is told about backups. */
import { isVolumePattern } from '../../src/access/roles.ts';
import type { KeySource } from '../../src/adapters/encryption/key-source.ts';
import { type BackupLimits, DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../src/backup/limits.ts';
import { TidemarkError } from '../../src/base/errors.ts';

export interface BackupConfig {
  /** A directory, or s3://BUCKET/PREFIX. */
  readonly url: string;
  /** For how long every moment stays restorable; default 35. */
  readonly days?: number;
  /** Names, and patterns with `*`. Absent: all. */
  readonly volumes?: readonly string[];
  /** How long commits gather for one upload; default 500. */
  readonly intervalMs?: number;
  /** Between trial restores; default a week, 0 for none. */
  readonly verifyMs?: number;
  /** null: nothing is encrypted. */
  readonly keySource: KeySource | null;
}

/** Programs give it as it is: a slip must not expire a backup. Throws BAD_REQUEST. */
export function limitsOf(config: BackupConfig): BackupLimits {
  const defaults = DEFAULT_BACKUP_LIMITS;
  const { url, volumes = [], days = defaults.keepMs / DAY_MS } = config;
  const { intervalMs = defaults.intervalMs, verifyMs = defaults.verifyMs } = config;
  const hasVolumes = Array.isArray(volumes) && volumes.every(isVolumePattern);
  if (typeof url === 'string' && hasVolumes && days >= 1 && intervalMs >= 1 && verifyMs >= 0)
    return { ...defaults, keepMs: days * DAY_MS, intervalMs, verifyMs };
  throw new TidemarkError(
    'BAD_REQUEST',
    'backup needs a url; days and intervalMs are at least 1, volumes is a list',
    {
      nextStep: "Write backup: { url: 's3://BUCKET/PREFIX', days: 35, volumes: ['main', 'app-*'] }.",
    },
  );
}
