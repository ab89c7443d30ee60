import { describe, expect, it } from 'vitest';
import { pointAt } from '../../../../../compute-node/timelines/changed-pages/pages-between.ts';
import { pagesToSend } from '../../../../../compute-node/features/embedded-replicas/page-update.ts';
import { LOCK_BYTE_PAGE } from '../../../../../compute-node/engine/database-file/sqlite-header.ts';
import type { ResolvedPoint } from '../../../../../compute-node/timelines/point-in-time-resolver.ts';
import { toLsn } from '../../../../../src/log/lsn.ts';

describe('the pages of an update', () => {
  const LOCK = LOCK_BYTE_PAGE;
  it.each([
    ['all pages for a new replica', 0, [], 3, [1, 2, 3]],
    ['page 1 even if nothing changed', 5, [], 5, [1]],
    ['changed pages in order, and page 1 once', 20, [10, 1, 9], 20, [1, 9, 10]],
    ['unchanged pages beyond the earlier size', 2, [4], 5, [1, 3, 4, 5]],
    ['nothing beyond the new size', 9, [2, 8], 3, [1, 2]],
    ['no lock-byte page when growing', LOCK - 1, [], LOCK + 1, [1, LOCK + 1]],
    ['no lock-byte page among the changed', LOCK + 1, [LOCK], LOCK + 2, [1, LOCK + 2]],
  ])('%s', (_what, databasePages, changed, size, expected) => {
    const { count, pages } = pagesToSend({ databasePages, changed: new Set(changed) }, size);
    expect([...pages()]).toEqual(expected);
    expect(count).toBe(expected.length);
  });
});

describe("the state at a replica's LSN", () => {
  /** Run 0 has LSNs 1 to 50. Run 1 starts at 101, after a backtrack to LSN 20. */
  const volumeWithHorizon = (floor: number): ResolvedPoint =>
    ({
      manifest: {
        volume: 'v',
        pgs: [{ pg: 0 }],
        runs: [
          { id: 0, epoch: { number: 1 }, firstLsn: 1, lastLsn: 50, parent: null, closingTails: [45] },
          {
            id: 1,
            firstLsn: 101,
            lastLsn: null,
            parent: { volume: 'v', run: 0, lsn: 20 },
            closingTails: null,
          },
        ],
      },
      point: { volume: 'v', run: 1, lsn: 120 },
      retention: { floor, pins: [] },
      requiredScls: [110],
    }) as unknown as ResolvedPoint;

  it.each([
    ['before the first record', 0, 0, 0],
    ['in a range that was undone', 48, 0, 45],
    ['right after the backtrack', 100, 1, 100],
    ['in the open run', 120, 1, 110],
  ])('is found %s', (_where, lsn, run, scl) => {
    expect(pointAt(volumeWithHorizon(0), toLsn(lsn))).toMatchObject({
      point: { run, lsn },
      requiredScls: [scl],
    });
  });

  it('is unknown between two runs, above the VDL and below the GC horizon', () => {
    expect(pointAt(volumeWithHorizon(0), toLsn(121))).toBeNull();
    expect(pointAt(volumeWithHorizon(0), toLsn(70))).toBeNull();
    expect(pointAt(volumeWithHorizon(30), toLsn(29))).toBeNull();
  });
});
