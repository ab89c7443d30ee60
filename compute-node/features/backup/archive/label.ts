/** A label holds a backup's metadata. Each change writes a new label object, and the newest one is valid. */
import type { BackupLimits } from '../../../../src/backup/limits.ts';
import type { State } from '../../../../src/backup/piece.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { StoredSettings } from '../../../../src/register/settings.ts';
import type { SkewedPeriod } from '../../../../src/register/values.ts';
import type { Ancestry } from '../../../timelines/origin.ts';
import type { VersionedTenant } from './tenant-record.ts';

/** The metadata that is copied from the volume's registers. */
export interface VolumeFacts extends StoredSettings {
  readonly snapshots: readonly { readonly name: string; readonly lsn: Lsn }[];
  /** The periods in which the clock was wrong. Absent if none was detected. Stored labels fix the field's name. */
  readonly skewedSpans?: readonly SkewedPeriod[];
  /**
   * When the volume had the backup's name, if a deployment made it share the name with another. `toMicros` is
   * null while it still has it.
   */
  readonly namePeriods?: readonly { readonly fromMicros: number; readonly toMicros: number | null }[];
  /** The tenant when the volume last had the name. This and the following fields are absent below level 9. */
  readonly tenant?: VersionedTenant;
  readonly windowMs?: number;
  readonly hasExpiry?: boolean;
  /** True if a deployment or a global database manages the volume. */
  readonly isManaged?: boolean;
  /** It is read for the first label, and changes only if the volume receives a restore. */
  readonly ancestry?: Ancestry;
}

/** The result of a trial restore. */
export interface Verification {
  readonly atMicros: number;
  /** What went wrong, or null if the trial succeeded. */
  readonly problem: string | null;
}

export interface BackupLabel extends VolumeFacts {
  /** The epoch of the primary that wrote the label. Labels are ordered by epoch, then by `sequence`. */
  readonly epoch: number;
  readonly sequence: number;
  readonly clusterId: string;
  readonly begunAtMicros: number;
  /** The highest LSN that is restorable from pieces that were read back, or null if there is none. */
  readonly checkedLsn: Lsn | null;
  /** True if `epoch` has ended and the backup contains all of its commits. */
  readonly isFinished: boolean;
  readonly droppedAtMicros: number | null;
  readonly verified: Verification | null;
  /** The names of pieces that were found unreadable. The catalogue excludes them. */
  readonly damaged: readonly string[];
}

/** The delay after a failed trial restore. By then the damage is repaired, and a new trial can confirm it. */
const AFTER_FAILURE_MS = 6 * 3_600_000;
/** Timestamps rise strictly, so states within one tick of the clock are stamped slightly ahead of it. */
export const STAMP_LEAD_MICROS = 1_000;

/**
 * Returns the time of the next trial restore, which may be infinite. A backup without a state since it passed one gets
 * only spot checks, unless trials are configured to be more frequent than those.
 */
export function verificationDueMicros(
  { verified, begunAtMicros }: BackupLabel,
  newest: State | null,
  { verifyMs, restMs }: BackupLimits,
): number {
  const hasPassed =
    verified?.problem === null && newest !== null && newest.micros <= verified.atMicros + STAMP_LEAD_MICROS;
  if (verifyMs === 0 || (hasPassed && verifyMs >= restMs)) return Number.POSITIVE_INFINITY;
  const pauseMs = verified?.problem == null ? verifyMs : Math.min(verifyMs, AFTER_FAILURE_MS);
  return (verified?.atMicros ?? begunAtMicros) + pauseMs * 1_000;
}
