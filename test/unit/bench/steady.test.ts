/** The warm-up of `bench quorum`, on a fake clock. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import type { Contender } from '../../../bench/contest.ts';
import { coldTables, unsteadyContenders, type WarmUp, warmUntilSteady } from '../../../bench/steady.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['performance'] }));
afterEach(() => void vi.useRealTimers());

/** Its operations take 100 ms in the first pass, and a fifth less in each further one, down to `leastMs`. */
function speedingUp(name: string, leastMs: number): Contender {
  let pass = 0;
  return {
    name,
    crew: async () => {
      const ms = Math.max(leastMs, Math.round(100 * 0.8 ** pass++));
      return { operations: [async () => void vi.advanceTimersByTime(ms)], close: () => {} };
    },
  };
}

function warm(limitMs: number, ...contenders: Contender[]): Promise<WarmUp[]> {
  const deadlineMs = performance.now() + limitMs;
  return warmUntilSteady({ contenders, clients: [1], phaseMs: () => 1_000, deadlineMs, say: () => {} });
}

it('warms each contender until its rate has stopped rising, and keeps the cold figure', async () => {
  const found = await warm(Infinity, speedingUp('flat', 100), speedingUp('slow', 10));
  expect(found.map(({ passes }) => passes.at(-1)?.perSecond)).toEqual([10, 100]);
  expect(found[0]!.passes.length).toBeLessThan(found[1]!.passes.length);
  expect(unsteadyContenders(found)).toEqual([]);
  expect(coldTables(found)[0]!.rows[1]).toEqual(['slow, cold', '1', '100.00', '10']);
});

it('ends by the deadline, and names the rate that was still rising', async () => {
  const startMs = performance.now();
  const found = await warm(20_000, speedingUp('flat', 100), speedingUp('slow', 1));
  expect(performance.now() - startMs).toBeLessThanOrEqual(20_000);
  expect(unsteadyContenders(found)).toEqual(['slow']);
});

it('does not take a contender that finishes nothing for steady', async () => {
  expect(unsteadyContenders(await warm(30_000, speedingUp('stuck', 2_000)))).toHaveLength(1);
});
