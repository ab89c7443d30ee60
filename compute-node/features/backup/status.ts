/** Defines the backup status that compute nodes report for each volume. */
import type { ErrorBody, TidemarkError } from '../../../src/base/errors.ts';
import type { BackupSummary } from './archive/summary.ts';
import type { OtherLineage } from './lineage/own-lineage.ts';
import type { CopyProgress } from './upload/page-copies.ts';
import type { VolumeBackup } from './upload/volume-backup.ts';

export interface VolumeBackupStatus {
  readonly name: string;
  /**
   * - running: the volume's primary is uploading it.
   * - failing: the backup is failing, and `error` has the reason.
   * - complete: no node has the volume open, and the backup contains all of it.
   * - waiting: no node is known to be uploading the volume.
   * - excluded: the volume is not configured for backup, or was made to expire.
   */
  readonly state: 'running' | 'failing' | 'complete' | 'waiting' | 'excluded';
  /** How long the oldest commit that is not yet restorable has waited, or null if unknown. */
  readonly lagMs: number | null;
  readonly copying: CopyProgress | null;
  readonly error: ErrorBody | null;
  /** The backup's summary, or null if there is no backup or the store has not responded. */
  readonly backup: BackupSummary | null;
}

export interface BackupStatus {
  readonly url: string;
  readonly clusterId: string;
  /** Absent if there is none. */
  readonly otherLineages?: readonly OtherLineage[];
  readonly keepMs: number;
  /** The id of the master key for new uploads, or null if they are not encrypted. */
  readonly masterKey: string | null;
  readonly volumes: readonly VolumeBackupStatus[];
}

export function statusOfOpen({ log, summary, lagMs, copying, error }: VolumeBackup): VolumeBackupStatus {
  return {
    name: log.name,
    state: error === null ? 'running' : 'failing',
    lagMs: Math.round(lagMs),
    copying,
    error: toJson(error),
    backup: summary,
  };
}

export function statusOfClosed(
  name: string,
  state: Exclude<VolumeBackupStatus['state'], 'running'>,
  backup: BackupSummary | null = null,
  error: TidemarkError | null = null,
): VolumeBackupStatus {
  return { name, state, lagMs: state === 'complete' ? 0 : null, copying: null, error: toJson(error), backup };
}

function toJson(error: TidemarkError | null): ErrorBody | null {
  return error === null
    ? null
    : { code: error.code, message: error.message, nextStep: error.nextStep ?? null };
}
