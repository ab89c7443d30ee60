/** Tests a closed-loop load on a fake clock. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type LoadOptions, type LoadResult, runLoad } from '../../../bench/load.ts';

beforeEach(() => void vi.useFakeTimers({ toFake: ['setTimeout', 'performance'] }));
afterEach(() => void vi.useRealTimers());

const pause = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

async function run(options: LoadOptions): Promise<LoadResult> {
  const found = runLoad(options);
  await vi.advanceTimersByTimeAsync(options.warmUpMs + 2 * options.durationMs);
  return found;
}

it('counts the operations between the warm-up and the end', async () => {
  let turns = 0;
  // Four operations take 10 ms.
  const operation = (): Promise<void> => pause(turns++ % 4 === 0 ? 7 : 1);
  const found = await run({ operations: [operation], warmUpMs: 95, durationMs: 1_000 });
  expect(found).toMatchObject({ perSecond: 400, maxMs: 7, allOperations: 437 });
});

it('does not count the pause before an operation towards its latency', async () => {
  const operations = [() => pause(2)];
  const found = await run({ operations, warmUpMs: 0, durationMs: 1_000, pause: () => pause(8) });
  expect(found).toMatchObject({ perSecond: 100, maxMs: 2 });
});
