/** A kept cache file counts only for a state that the volume really had. */
import { expect, it } from 'vitest';
import { historyOf } from '../../../compute-node/cache-setup.ts';
import type { HistoryContext } from '../../../compute-node/diff/pages-between.ts';
import type { ReplicaStart } from '../../../compute-node/log/replica/io/replica-log.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';

function historyAt(vdl: number, openedAtMicros: number) {
  const runs = [{ id: 1, firstLsn: 1, lastLsn: null, parent: null, openedAtMicros }];
  const state = { manifest: { volume: 'v', runs }, vdl, requiredScls: [] } as unknown as ReplicaStart;
  return historyOf({} as HistoryContext, 'v' as VolumeId, () => state);
}

it('tells a run from one that a cluster restored from disk images has opened with the same id and LSNs', async () => {
  const kept = historyAt(40, 1_000).state();
  expect(kept).toEqual({ run: 1, lsn: 40, runOpenedAtMicros: 1_000 });
  expect(await historyAt(40, 1_000).changedSince(kept!)).toEqual(new Set());
  expect(await historyAt(40, 2_000).changedSince(kept!)).toBeNull();
});

it('trusts no page if the changes cannot be listed', async () => {
  expect(await historyAt(50, 1_000).changedSince(historyAt(40, 1_000).state()!)).toBeNull();
});
