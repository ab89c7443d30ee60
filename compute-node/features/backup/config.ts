/** Defines and validates a compute node's backup settings. */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import { isVolumePattern } from '../../../src/access/roles.ts';
import type { KeySource } from '../../../src/adapters/encryption/key-source.ts';
import { type BackupLimits, DAY_MS, DEFAULT_BACKUP_LIMITS } from '../../../src/backup/limits.ts';
import { badRequest } from '../../../src/base/errors.ts';

export interface BackupConfig {
  /** A directory, or s3://BUCKET/PREFIX. */
  readonly url: string;
  /** The number of days for which every point in time stays restorable. The default is 35. */
  readonly days?: number;
  /** The volumes to back up, as names or patterns with `*`. The default is all volumes. */
  readonly volumes?: readonly string[];
  /** How long commits are collected for one upload. The default is 500. */
  readonly intervalMs?: number;
  /** The interval between trial restores. The default is one week, and 0 disables them. */
  readonly verifyMs?: number;
  /** The source of the master keys, or null for an unencrypted backup. */
  readonly keySource: KeySource | null;
  /** True if the store has had a backup. Without one, it is then taken for a share that is not mounted. */
  readonly isUsed?: boolean;
}

/** A node's own settings. It takes the store, the days and the volumes that it lacks from the cluster. */
export type BackupSettings = Omit<BackupConfig, 'url' | 'isUsed'> & { readonly url?: string | undefined };

/**
 * Throws BAD_REQUEST for invalid settings. Applications pass them unchecked, and a mistake must not expire a
 * backup.
 */
export function limitsOf(config: BackupConfig): BackupLimits {
  const defaults = DEFAULT_BACKUP_LIMITS;
  const { url, volumes = [], days = defaults.keepMs / DAY_MS } = config;
  const { intervalMs = defaults.intervalMs, verifyMs = defaults.verifyMs } = config;
  const hasVolumes = Array.isArray(volumes) && volumes.every(isVolumePattern);
  if (typeof url === 'string' && hasVolumes && days >= 1 && intervalMs >= 1 && verifyMs >= 0)
    return {
      ...defaults,
      keepMs: days * DAY_MS,
      intervalMs,
      verifyMs,
      pieceBytes: scaledToMemory(defaults.pieceBytes),
      backlogBytes: scaledToMemory(defaults.backlogBytes),
    };
  throw badRequest(
    'backup requires a url; days and intervalMs must be at least 1, and volumes must be a list',
    { nextStep: "Write backup: { url: 's3://BUCKET/PREFIX', days: 35, volumes: ['main', 'app-*'] }." },
  );
}
