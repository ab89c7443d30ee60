import { expect, it } from 'vitest';
import { LongReads } from '../../../../compute-node/engine/worker/scheduling/long-reads.ts';

const search = (index: string, element: number): string =>
  `SELECT id FROM vector_top_k('${index}', '[${Array(3_072).fill(element / 7)}]', 10)`;

it('counts searches for different vectors as one long read, until one of them is short', () => {
  const reads = new LongReads();
  reads.note(search('large', 1), 50, 0);
  expect([reads.has(search('large', 2), 1), reads.has(search('small', 1), 1)]).toEqual([true, false]);
  reads.note(search('large', 3), 1, 2);
  expect(reads.has(search('large', 1), 3)).toBe(false);
});
