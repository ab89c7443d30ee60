/** Resolves after `delayMs`. Callers use it between retries, or to poll where no event can be awaited. */
import type { Timers } from '../../../src/env/env.ts';

export function pause(timers: Timers, delayMs: number): Promise<void> {
  return new Promise((resolve) => timers.after(delayMs, resolve));
}
