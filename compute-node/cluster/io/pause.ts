/**
 * Waits for a time, or for work that may take too long. The deadline factor is applied once, by whatever starts the
 * timer: a storage node's client, or `withinDeadline`. Their callers pass the timeout for the factor 1.
 */
import { within } from '../../../src/adapters/within.ts';
import { deadlinesOf } from '../../../src/base/deadlines.ts';
import type { Timers } from '../../../src/env/env.ts';

/** Resolves after `delayMs`. Callers use it between retries, or to poll where no event can be awaited. */
export function pause(timers: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => timers.after(delayMs, resolve));
}

/** Works like `within` for a wait on other processes, which the deadline factor lengthens. */
export function withinDeadline<T>(
  timers: Timers,
  timeoutMs: number,
  work: Promise<T>,
  otherwise: T,
): Promise<T> {
  return within(timers, timeoutMs * deadlinesOf(timers).factor, work, otherwise);
}
