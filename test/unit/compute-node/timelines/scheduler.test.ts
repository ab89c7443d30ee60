import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { TaskScheduler } from '../../../../compute-node/timelines/scheduling/scheduler.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import { nodeTimers } from '../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

/** Starts a task whose runs last until the test ends them. */
function start() {
  const runs: ((error?: Error) => void)[] = [];
  const warnings: string[] = [];
  const logger = { ...silentLogger, log: (_: string, message: string) => void warnings.push(message) };
  const work = () =>
    new Promise<void>((resolve, reject) => runs.push((error) => (error ? reject(error) : resolve())));
  const task = new TaskScheduler({ clock: new ManualClock(), timers: nodeTimers, logger }).every({
    intervalMs: 10_000,
    failure: 'no luck',
    work,
  });
  return { task, runs, warnings };
}

it('does not overlap with itself, and runs again after a failure', async () => {
  const { runs, warnings } = start();
  await vi.advanceTimersByTimeAsync(35_000);
  expect(runs).toHaveLength(1);
  runs[0]?.(new TidemarkError('NO_QUORUM', 'down'));
  await vi.advanceTimersByTimeAsync(10_000);
  expect([runs.length, warnings]).toEqual([2, ['no luck; will retry']]);
});

it('waits for its run when it stops, and logs no failure of that run', async () => {
  const { task, runs, warnings } = start();
  void task.run();
  const onStopped = vi.fn();
  void task.stop().then(onStopped);
  await vi.advanceTimersByTimeAsync(35_000);
  expect(onStopped).not.toHaveBeenCalled();
  runs[0]?.(new TidemarkError('NO_QUORUM', 'down'));
  await vi.advanceTimersByTimeAsync(35_000);
  expect([onStopped.mock.calls.length, runs.length, warnings]).toEqual([1, 1, []]);
});

it('does not hide a bug', async () => {
  const { task, runs } = start();
  const running = task.run();
  runs[0]?.(new TypeError('bug'));
  await expect(running).rejects.toThrow('bug');
});
