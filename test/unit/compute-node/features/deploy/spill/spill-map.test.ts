import { expect, it } from 'vitest';
import { forEach } from '../../../../../../compute-node/features/deploy/spill/passes.ts';
import { SpillList } from '../../../../../../compute-node/features/deploy/spill/spill-list.ts';
import { SpillMap } from '../../../../../../compute-node/features/deploy/spill/spill-map.ts';
import { SpillPool } from '../../../../../../compute-node/features/deploy/spill/spill-pool.ts';
import { testSpill } from '../../../../../support/features/deploy/plain-deployment.ts';

it('behaves as a Map while its index splits and leaves the cache, and frees its files', () => {
  const options = testSpill();
  const pool = new SpillPool(options);
  const [map, model] = [new SpillMap<string>(pool), new Map<string, string>()];
  const [found, expected]: [unknown[], unknown[]] = [[], []];
  for (let at = 0; at < 6_000; at += 1) {
    // Keys of one character have no head, and a lone surrogate is not valid in UTF-8.
    const number = (at * 7_919) % 2_003;
    const key = number % 2 === 0 ? `[${number}]` : String.fromCharCode(0xd7c0 + number);
    const value = `é\ud800"${at}`.repeat(at % 500 === 0 ? 2_000 : 1);
    expected.push(model.get(key));
    model.delete(key);
    found.push(at % 5 === 4 ? map.take(key) : map.set(key, value));
    if (at % 5 !== 4) model.set(key, value);
  }
  expect(found).toEqual(expected);
  expect([map.size, [...map].filter((entry) => entry !== null)]).toEqual([model.size, [...model]]);
  expect(options.scratch.usedBytes).toBeGreaterThan(0);
  pool.close();
  expect(options.scratch.usedBytes).toBe(0);
});

it('finishes a pass over a list that spills meanwhile, and lets other work run', async () => {
  const options = testSpill(Number.POSITIVE_INFINITY, 150_000);
  const pool = new SpillPool(options);
  const [list, copy] = [new SpillList<string>(pool), new SpillList<string>(pool)];
  const items = Array.from({ length: 3_000 }, (_, at) => String(at));
  for (const item of items) list.push(item);
  expect(options.scratch.usedBytes).toBe(0);
  const copied = new Promise<number>((resolve) => setImmediate(() => resolve(copy.length)));
  await forEach(list, (item) => copy.push(item));
  expect([[...list], [...copy], await copied]).toEqual([items, items, 1_000]);
  expect(options.scratch.usedBytes).toBeGreaterThan(0);
  pool.close();
});
