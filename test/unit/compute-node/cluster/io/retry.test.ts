import { expect, it } from 'vitest';
import { retryUntilDeadline } from '../../../../../compute-node/cluster/io/retry.ts';
import { retryWhileMoving } from '../../../../../compute-node/cluster/io/retry-while-moving.ts';
import { scaledDeadlines } from '../../../../../src/base/deadlines.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import { MOVED } from '../../../../../src/base/retry-codes.ts';
import type { Clock, Timers } from '../../../../../src/env/env.ts';

/** Returns a clock that only pauses advance. */
function pausesOnly(deadlines = scaledDeadlines()) {
  let nowMs = 0;
  const clock = { now: () => ({ monotonicMs: nowMs }) } as Clock;
  const after: Timers['after'] = (delayMs, run) => {
    nowMs += delayMs;
    run();
    return { cancel: () => {} };
  };
  return { clock, timers: { after, deadlines } as Timers };
}

/** Retries work that fails with each of `errors` in turn. */
async function attempt(errors: readonly string[]): Promise<{ outcome: unknown; timesMs: number[] }> {
  const { clock, timers } = pausesOnly();
  const timesMs: number[] = [];
  const policy = { timeoutMs: 25, pauseMs: 10, shouldRetry: (error: unknown) => error !== 'fatal' };
  const outcome = await retryUntilDeadline({ clock, timers }, policy, async () => {
    const error = errors[timesMs.push(clock.now().monotonicMs) - 1];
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

it.each([1, 4])('outlasts the reports of a silent primary at deadline factor %i', async (factor) => {
  const deadlines = scaledDeadlines(factor);
  const environment = pausesOnly(deadlines);
  const work = async (): Promise<string> => {
    if (environment.clock.now().monotonicMs > deadlines.silentMs) return 'done';
    throw new TidemarkError('VOLUME_HELD', 'by a silent primary');
  };
  expect(await retryWhileMoving(environment, MOVED, work)).toBe('done');
});
