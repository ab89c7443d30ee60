import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { nodeTimers } from '../../../../src/adapters/timers.ts';

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

function runsOf(intervalMs: number): number[] {
  const times: number[] = [];
  nodeTimers.every(intervalMs, () => times.push(performance.now()));
  return times;
}

it('runs periodic tasks together, whenever they were started', () => {
  vi.advanceTimersByTime(130);
  const early = runsOf(2_000);
  vi.advanceTimersByTime(1_200);
  const [late, frequent] = [runsOf(2_000), runsOf(1_000)];
  vi.advanceTimersByTime(6_670);
  expect(early).toEqual([2_500, 4_000, 6_000, 8_000]);
  expect(late).toEqual([3_500, 4_000, 6_000, 8_000]);
  expect(frequent).toEqual([2_500, 3_000, 4_000, 5_000, 6_000, 7_000, 8_000]);
});

it('leaves other intervals as they are', () => {
  vi.advanceTimersByTime(130);
  const times = runsOf(300);
  vi.advanceTimersByTime(600);
  expect(times).toEqual([430, 730]);
});

it('lets a task cancel itself', () => {
  const run = vi.fn(() => timer.cancel());
  const timer = nodeTimers.every(500, run);
  vi.advanceTimersByTime(5_000);
  expect(run).toHaveBeenCalledOnce();
});
