import { expect, it } from 'vitest';
import { argumentFor } from '../../../../compute-node/engine/worker/sqlite/statement.ts';

it.each([0, 1_000])('finds the first argument of a name among %i others, with few comparisons', (count) => {
  let reads = 0;
  const others = Array.from({ length: count }, (_, i) => ({
    get name() {
      reads += 1;
      return `p${i}`;
    },
    value: i,
  }));
  const own = ['a', ':a', ':b', 'b', ':b'].map((name, i) => ({ name, value: `${i}` }));
  const namedArgs = [...others, ...own];
  const found = [':a', ':b', '@b', ':c'].map((name) => argumentFor(name, 0, ['positional'], namedArgs));
  expect(found).toEqual(['0', '2', '3', 'positional']);
  for (let i = 0; i < count; i += 1) expect(argumentFor(`$p${i}`, i, [], namedArgs)).toBe(i);
  expect(reads).toBeLessThanOrEqual(count);
});
