/**
 * Commit stamps never go back. After a clock was set back, or a volume moved to a compute node whose clock
 * is behind, commits are therefore stamped later than the clock, and a time no longer finds the state that
 * clients saw then. Such a time is refused; LSNs and snapshots are not affected.
 */
import { TidemarkError } from '../base/errors.ts';
import type { SkewedSpan } from '../register/values.ts';
import { formatTime } from './moment.ts';

/** Clocks of machines in good order differ by less, and a time can be wrong by this much. */
export const CLOCK_TOLERANCE_MICROS = 2_000_000;

/** How far the newest stamp is ahead of the clock; 0 within the tolerance. */
export function stampLeadMicros(newestMicros: number, wallMicros: number): number {
  return newestMicros - wallMicros > CLOCK_TOLERANCE_MICROS ? newestMicros - wallMicros : 0;
}

/** `what` is a volume or a backup, as the subject of a message. */
export function clockBehindError(what: string, newestMicros: number, wallMicros: number): TidemarkError {
  return new TidemarkError(
    'CLOCK_SKEW',
    `${what} has a commit stamped ${formatTime(newestMicros)}, but the clock says ${formatTime(wallMicros)}, so this time may name the wrong state`,
    { nextStep: 'Name an LSN or a snapshot instead, and check the clocks of the compute nodes.' },
  );
}

/** null if the time lies in none of the spans. */
export function skewedTimeError(
  what: string,
  spans: readonly SkewedSpan[],
  micros: number,
): TidemarkError | null {
  const span = spans.find(({ afterMicros, beforeMicros }) => afterMicros < micros && micros < beforeMicros);
  if (span === undefined) return null;
  const since = span.afterMicros === 0 ? '' : ` from ${formatTime(span.afterMicros)}`;
  return new TidemarkError(
    'CLOCK_SKEW',
    `${what} was stamped by a wrong clock${since} until ${formatTime(span.beforeMicros)}, so ${formatTime(micros)} may name the wrong state`,
    { nextStep: 'Name an LSN, a snapshot, or a time outside that period.' },
  );
}
