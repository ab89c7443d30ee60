/**
 * Commit timestamps never decrease. If a clock is set back, or a volume moves to a compute node whose clock
 * is behind, commits are therefore stamped ahead of the clock, and a lookup by time no longer finds the state
 * that clients saw then. Such lookups are rejected. LSNs and snapshots are not affected.
 */
import { TidemarkError } from '../base/errors.ts';
import type { SkewedPeriod } from '../register/values.ts';
import { formatTime } from './point-in-time.ts';

/** Healthy clocks differ by less than this. A lookup by time can be off by this much. */
export const CLOCK_TOLERANCE_MICROS = 2_000_000;

/** Two clocks that are this near to the cluster's time are within the tolerance of each other. */
export const MAX_CLOCK_OFFSET_MS = CLOCK_TOLERANCE_MICROS / 2 / 1_000;

const OFFSET_UNITS = [
  ['days', 86_400_000],
  ['hours', 3_600_000],
  ['minutes', 60_000],
] as const;

/** Returns a phrase such as "10.0 minutes ahead of", or null if the offset is harmless. */
export function clockOffsetText(offsetMs: number): string | null {
  const sizeMs = Math.abs(offsetMs);
  if (sizeMs <= MAX_CLOCK_OFFSET_MS) return null;
  const [unit, unitMs] = OFFSET_UNITS.find(([, ms]) => sizeMs >= ms) ?? ['seconds', 1_000];
  return `${(sizeMs / unitMs).toFixed(1)} ${unit} ${offsetMs > 0 ? 'ahead of' : 'behind'}`;
}

/** Returns how far the newest timestamp is ahead of the clock, or 0 if it is within the tolerance. */
export function stampLeadMicros(newestMicros: number, wallMicros: number): number {
  return newestMicros - wallMicros > CLOCK_TOLERANCE_MICROS ? newestMicros - wallMicros : 0;
}

/** `what` is a volume or a backup, as the subject of a message. */
export function clockBehindError(what: string, newestMicros: number, wallMicros: number): TidemarkError {
  return new TidemarkError(
    'CLOCK_SKEW',
    `${what} has a commit with timestamp ${formatTime(newestMicros)}, but the clock reads ${formatTime(wallMicros)}, so this time may resolve to the wrong state`,
    { nextStep: 'Specify an LSN or a snapshot instead. To use times again, see docs/operation/clocks.md.' },
  );
}

/** Returns a CLOCK_SKEW error if `micros` falls within one of the periods, and null otherwise. */
export function skewedTimeError(
  what: string,
  periods: readonly SkewedPeriod[],
  micros: number,
): TidemarkError | null {
  const period = periods.find(
    ({ afterMicros, beforeMicros }) => afterMicros < micros && micros < beforeMicros,
  );
  if (period === undefined) return null;
  const since = period.afterMicros === 0 ? '' : ` from ${formatTime(period.afterMicros)}`;
  return new TidemarkError(
    'CLOCK_SKEW',
    `${what} has timestamps from an incorrect clock${since} until ${formatTime(period.beforeMicros)}, so ${formatTime(micros)} may resolve to the wrong state`,
    { nextStep: 'Specify an LSN, a snapshot, or a time outside that period.' },
  );
}
