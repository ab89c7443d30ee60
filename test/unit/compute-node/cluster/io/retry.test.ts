import { expect, it } from 'vitest';
import { retryUntilDeadline } from '../../../../../compute-node/cluster/io/retry.ts';
import type { Clock, Timers } from '../../../../../src/env/env.ts';

/** Retries work that fails with each of `errors` in turn, on a clock that only pauses advance. */
async function attempt(errors: readonly string[]): Promise<{ outcome: unknown; timesMs: number[] }> {
  let nowMs = 0;
  const timesMs: number[] = [];
  const clock = { now: () => ({ monotonicMs: nowMs }) } as Clock;
  const timers = {
    after: (delayMs, run) => {
      nowMs += delayMs;
      run();
      return { cancel: () => {} };
    },
  } as Timers;
  const policy = { timeoutMs: 25, pauseMs: 10, shouldRetry: (error: unknown) => error !== 'fatal' };
  const outcome = await retryUntilDeadline({ clock, timers }, policy, async () => {
    const error = errors[timesMs.push(nowMs) - 1];
    if (error !== undefined) throw error;
    return 'done';
  }).catch((error: unknown) => error);
  return { outcome, timesMs };
}

it('pauses between attempts until one succeeds', async () => {
  expect(await attempt(['a', 'b'])).toEqual({ outcome: 'done', timesMs: [0, 10, 20] });
});

it('stops at an error that must not be retried', async () => {
  expect(await attempt(['a', 'fatal'])).toEqual({ outcome: 'fatal', timesMs: [0, 10] });
});

it('rejects with the first error after the deadline', async () => {
  expect(await attempt(['a', 'b', 'c', 'd', 'e'])).toEqual({ outcome: 'd', timesMs: [0, 10, 20, 30] });
});
