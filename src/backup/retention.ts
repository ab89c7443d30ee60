/**
 * Decides how old a part of a backup is without trusting any single reading of the wall clock. Each reading is
 * paired with a count of elapsed time, and what expires is what already existed `keepMicros` of that count ago.
 *
 * Invariants
 * 1. The count advances by what a monotonic clock measured. Time that no process measured (downtime, or a jump
 *    of the wall clock) adds at most one allowance per reading, and the same wall time is never counted twice.
 * 2. Everything is kept one allowance longer than asked, so a jump of any size expires nothing early.
 * 3. The horizon stays before every later reading, so a stamp from a clock that was behind does not look old.
 */

export interface ClockReading {
  readonly elapsedMicros: number;
  readonly wallMicros: number;
}

/** About a day with the default retention, so a cluster that stops overnight loses no time. */
export function allowanceOf(keepMicros: number): number {
  return keepMicros / 32;
}

/**
 * Appends a reading to `readings`, which are oldest first. `measuredMicros` is the monotonic time since the
 * last one, or 0 after a restart.
 */
export function withReading(
  readings: readonly ClockReading[],
  wallMicros: number,
  measuredMicros: number,
  keepMicros: number,
): readonly ClockReading[] {
  const last = readings.at(-1);
  if (last === undefined) return [{ elapsedMicros: 0, wallMicros }];
  const allowance = allowanceOf(keepMicros);
  const highest = Math.max(...readings.map((reading) => reading.wallMicros));
  const unmeasured = Math.min(allowance, Math.max(0, wallMicros - highest - measuredMicros));
  // At least 1, so that the count orders the readings.
  const step = Math.max(1, Math.round(measuredMicros + unmeasured));
  const next = { elapsedMicros: last.elapsedMicros + step, wallMicros };
  // While both clocks agree, the first and the last reading describe all those in between.
  const before = readings.at(-2);
  const isSteady =
    before !== undefined &&
    [last, next].every((reading) => Math.abs(offsetOf(reading) - offsetOf(before)) <= allowance / 4);
  const all = [...(isSteady ? readings.slice(0, -1) : readings), next];
  const cutoff = cutoffOf(next, keepMicros);
  const oldestNeeded = all.findLastIndex(({ elapsedMicros }) => elapsedMicros <= cutoff);
  return all.slice(Math.max(0, oldestNeeded));
}

/** Returns the time at or before which data has expired, or -Infinity if no reading is old enough. */
export function expiryHorizon(readings: readonly ClockReading[], keepMicros: number): number {
  const last = readings.at(-1);
  if (last === undefined) return Number.NEGATIVE_INFINITY;
  const cutoff = cutoffOf(last, keepMicros);
  const then = readings.findLast(({ elapsedMicros }) => elapsedMicros <= cutoff);
  if (then === undefined) return Number.NEGATIVE_INFINITY;
  const later = readings.filter(({ elapsedMicros }) => elapsedMicros > cutoff);
  return Math.min(
    cutoff + offsetOf(then),
    last.wallMicros - keepMicros,
    ...later.map(({ wallMicros }) => wallMicros - allowanceOf(keepMicros)),
  );
}

function cutoffOf({ elapsedMicros }: ClockReading, keepMicros: number): number {
  return elapsedMicros - keepMicros - allowanceOf(keepMicros);
}

function offsetOf({ elapsedMicros, wallMicros }: ClockReading): number {
  return wallMicros - elapsedMicros;
}
