/** Tests a closed-loop load with several kinds of operations, on a fake clock. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { placingsIn, type Standing } from '../../../bench/contest.ts';
import { type LoadOptions, type LoadResult, runLoad } from '../../../bench/load.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

async function run(options: LoadOptions): Promise<LoadResult> {
  const found = runLoad(options);
  await vi.advanceTimersByTimeAsync(options.warmUpMs + 2 * options.durationMs);
  return found;
}

describe('load', () => {
  it('counts each kind by itself, and all together, after the warm-up', async () => {
    let turns = 0;
    // Four iterations take 10 ms.
    const operation = async (): Promise<string> => {
      const isSlow = turns++ % 4 === 0;
      await pause(isSlow ? 7 : 1);
      return isSlow ? 'slow' : 'fast';
    };
    const found = await run({ operations: [operation], warmUpMs: 95, durationMs: 1_000 });
    const { slow, fast } = found.kinds;
    expect(Object.keys(found.kinds).sort()).toEqual(['fast', 'slow']);
    expect([slow!.perSecond, slow!.maxMs]).toEqual([100, 7]);
    expect([fast!.perSecond, fast!.maxMs]).toEqual([300, 1]);
    expect([found.perSecond, found.maxMs]).toEqual([400, 7]);

    const standing: Standing = { contender: 'a', clients: 1, rounds: [found, found], median: found };
    expect(placingsIn('slow', [standing])).toEqual([{ contender: 'a', clients: 1, median: slow }]);
    expect(placingsIn('unheard of', [standing])).toEqual([]);
  });

  it('reports no kinds if the operations name none', async () => {
    const found = await run({ operations: [() => pause(1)], warmUpMs: 0, durationMs: 30 });
    expect(found.kinds).toEqual({});
  });
});
