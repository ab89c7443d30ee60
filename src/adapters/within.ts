/** Waits for work that may take too long. */
import type { Timers } from '../env/env.ts';

/** Returns the result of `work`, or `otherwise` after `timeoutMs`. The work goes on. */
export function within<T>(timers: Timers, timeoutMs: number, work: Promise<T>, otherwise: T): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = timers.after(timeoutMs, () => resolve(otherwise));
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}
