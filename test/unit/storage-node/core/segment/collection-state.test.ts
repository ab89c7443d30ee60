import { expect, it } from 'vitest';
import { MIB } from '../../../../../src/base/limits.ts';
import type { PageNumber } from '../../../../../src/log/lsn.ts';
import { CollectionState } from '../../../../../storage-node/core/segment/collection-state.ts';

it('compacts each range once, in order, when enough of it was deleted', () => {
  const state = new CollectionState();
  const note = (range: number, bytes: number) => state.noteDeleted((range * 1_024) as PageNumber, bytes);
  const take = () =>
    state.takeReclaimable().map(({ first, last }) => `${first / 1_024}-${(last + 1) / 1_024}`);
  for (const range of [4, 1, 0]) note(range, 2 * MIB);
  note(2, MIB / 2);
  expect(take()).toEqual(['0-1', '1-2', '4-5']);
  expect(take()).toEqual([]);
  note(2, MIB / 2);
  expect(take()).toEqual(['2-3']);
});
