import { deadlinesOf } from '../../../../src/base/deadlines.ts';
import type { Timers } from '../../../../src/env/env.ts';

/** Returns the result of `work`, or false after `timeoutMs`. The work goes on. */
export function within(timers: Timers, timeoutMs: number, work: Promise<boolean>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = timers.after(timeoutMs * deadlinesOf(timers).factor, () => resolve(false));
    void work.then(resolve, reject).finally(() => timer.cancel());
  });
}
