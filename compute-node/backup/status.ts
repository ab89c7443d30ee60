/** How far each volume's backup is, as compute nodes tell it. */
import type { ErrorBody, TidemarkError } from '../../src/base/errors.ts';
import { type BackupSummary, summaryOf } from './archive/summary.ts';
import type { CopyProgress } from './upload/page-copies.ts';
import type { VolumeBackup } from './upload/volume-backup.ts';

export interface VolumeBackupStatus {
  readonly name: string;
  /**
   * - running: its holder uploads it.
   * - failing: that does not work; `error` says why.
   * - complete: nobody has it open, and the backup has all of it.
   * - waiting: nobody is known to upload it.
   * - excluded: it is not among the volumes to back up.
   */
  readonly state: 'running' | 'failing' | 'complete' | 'waiting' | 'excluded';
  /** For how long the oldest commit has waited that cannot be restored yet; null: not known. */
  readonly lagMs: number | null;
  readonly copying: CopyProgress | null;
  readonly error: ErrorBody | null;
  /** null: there is none, or the store has not said. */
  readonly backup: BackupSummary | null;
}

export interface BackupStatus {
  readonly url: string;
  readonly keepMs: number;
  /** The master key of what is uploaded; null: it is not encrypted. */
  readonly masterKey: string | null;
  readonly volumes: readonly VolumeBackupStatus[];
}

export function statusOfHeld({ log, survey, lagMs, copying, error }: VolumeBackup): VolumeBackupStatus {
  return {
    name: log.name,
    state: error === null ? 'running' : 'failing',
    lagMs: Math.round(lagMs),
    copying,
    error: told(error),
    backup: survey === null ? null : summaryOf(survey),
  };
}

export function statusOfClosed(
  name: string,
  state: Exclude<VolumeBackupStatus['state'], 'running'>,
  backup: BackupSummary | null = null,
  error: TidemarkError | null = null,
): VolumeBackupStatus {
  return { name, state, lagMs: state === 'complete' ? 0 : null, copying: null, error: told(error), backup };
}

function told(error: TidemarkError | null): ErrorBody | null {
  return error === null
    ? null
    : { code: error.code, message: error.message, nextStep: error.nextStep ?? null };
}
