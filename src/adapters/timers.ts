/**
 * Implements the timer port on the event loop. Pending timers keep the process alive, except in guest mode
 * (guest.ts).
 */
import type { Timers } from '../env/env.ts';
import { isGuest } from './guest.ts';

function started(handle: NodeJS.Timeout): NodeJS.Timeout {
  return isGuest() ? handle.unref() : handle;
}

export const nodeTimers: Timers = {
  after(delayMs, run) {
    const handle = started(setTimeout(run, delayMs));
    return { cancel: () => clearTimeout(handle) };
  },
  every(intervalMs, run) {
    const handle = started(setInterval(run, intervalMs));
    return { cancel: () => clearInterval(handle) };
  },
  soon(run) {
    const handle = setImmediate(run);
    return { cancel: () => clearImmediate(handle) };
  },
};
