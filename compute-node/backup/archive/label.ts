/** What a backup knows of its volume beside the pages. Each change is a new object; the newest counts. */
import type { Lsn } from '../../../src/log/lsn.ts';
import type { SkewedSpan } from '../../../src/register/values.ts';

/** What the volume's registers say. */
export interface VolumeFacts {
  readonly foreignKeys: boolean;
  readonly snapshots: readonly { readonly name: string; readonly lsn: Lsn }[];
  /** Absent: no wrong clock was noticed. */
  readonly skewedSpans?: readonly SkewedSpan[];
}

/** A trial restore. */
export interface Verification {
  readonly atMicros: number;
  /** null: all was well. */
  readonly problem: string | null;
}

export interface BackupLabel extends VolumeFacts {
  /** Of who wrote it, and a count: labels are ordered by both. */
  readonly epoch: number;
  readonly sequence: number;
  readonly clusterId: string;
  readonly begunAtMicros: number;
  /** Pieces that were read back lead up to here; null: nowhere. */
  readonly checkedLsn: Lsn | null;
  /** That epoch's term has ended, and the backup has all of it. */
  readonly isFinished: boolean;
  readonly droppedAtMicros: number | null;
  readonly verified: Verification | null;
  /** Pieces that were found unreadable: they count for nothing. */
  readonly damaged: readonly string[];
}

/** By then what was found is mended, and a further trial can say so. */
const AFTER_FAILURE_MS = 6 * 3_600_000;

export function isVerificationDue(label: BackupLabel, nowMicros: number, verifyMs: number): boolean {
  const pauseMs = label.verified?.problem == null ? verifyMs : Math.min(verifyMs, AFTER_FAILURE_MS);
  return verifyMs > 0 && nowMicros >= (label.verified?.atMicros ?? label.begunAtMicros) + pauseMs * 1_000;
}
