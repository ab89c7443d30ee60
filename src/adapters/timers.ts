/**
 * Implements the timer port on the event loop. Pending timers keep the process alive, except in guest mode
 * (guest.ts).
 *
 * A wake-up costs more than most periodic tasks do. So the tasks whose interval is a multiple of BEAT_MS run on the process's
 * *beats*. Node.js then wakes once for all that are due, and their calls to a storage node share one message.
 */
import type { Timer, Timers } from '../env/env.ts';
import { isGuest } from './guest.ts';

const BEAT_MS = 500;
/** From its second run on, a task keeps to the longest of these that divides its interval. */
const RHYTHMS_MS = [2_000, 1_000, BEAT_MS];

type Starter = (handle: NodeJS.Timeout) => NodeJS.Timeout;

function started(handle: NodeJS.Timeout): NodeJS.Timeout {
  return isGuest() ? handle.unref() : handle;
}

function onBeats(intervalMs: number, run: () => void, start: Starter): Timer {
  const rhythmMs = RHYTHMS_MS.find((ms) => intervalMs % ms === 0) ?? BEAT_MS;
  const plan = (leastMs: number, stepMs: number): NodeJS.Timeout => {
    const nowMs = Math.floor(performance.now());
    return start(setTimeout(task, Math.ceil((nowMs + leastMs) / stepMs) * stepMs - nowMs));
  };
  const task = (): void => {
    handle = plan(intervalMs - rhythmMs + BEAT_MS / 2, rhythmMs);
    run();
  };
  let handle = plan(intervalMs, BEAT_MS);
  return { cancel: () => clearTimeout(handle) };
}

/** Works like `every`, but never keeps the process alive. The interval must be a multiple of half a second. */
export function everyInBackground(intervalMs: number, run: () => void): Timer {
  return onBeats(intervalMs, run, (handle) => handle.unref());
}

export const nodeTimers: Timers = {
  after(delayMs, run) {
    const handle = started(setTimeout(run, delayMs));
    return { cancel: () => clearTimeout(handle) };
  },
  every(intervalMs, run) {
    if (intervalMs % BEAT_MS === 0) return onBeats(intervalMs, run, started);
    const handle = started(setInterval(run, intervalMs));
    return { cancel: () => clearInterval(handle) };
  },
  soon(run) {
    const handle = setImmediate(run);
    return { cancel: () => clearImmediate(handle) };
  },
};
