import { expect, it } from 'vitest';
import { MIB } from '../../../../../src/base/limits.ts';
import type { PageNumber } from '../../../../../src/log/lsn.ts';
import { CollectionState } from '../../../../../storage-node/core/segment/collection-state.ts';

it('compacts neighbouring ranges together only if their values were in files', () => {
  const state = new CollectionState();
  const note = (range: number, fileBytes: number) =>
    state.noteDeleted((range * 1_024) as PageNumber, 2 * MIB, fileBytes);
  for (let range = 69; range >= 0; range -= 1) note(range, 2 * MIB);
  for (const range of [70, 71]) note(range, 0);
  for (const range of [72, 74]) note(range, 2 * MIB);
  const ranges = state.takeReclaimable().map(({ first, last }) => `${first / 1_024}-${(last + 1) / 1_024}`);
  expect(ranges).toEqual(['0-64', '64-70', '70-71', '71-72', '72-73', '74-75']);
  expect(state.takeReclaimable()).toEqual([]);
});
