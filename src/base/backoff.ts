/** Exponential backoff. */

/** Returns `pauseMs` after it has doubled `times` times, but at most `maxMs`. */
export function doubled(pauseMs: number, maxMs: number, times = 1): number {
  return Math.min(pauseMs * 2 ** times, maxMs);
}
