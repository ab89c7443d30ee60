import { describe, expect, test } from 'vitest';
import type { PageNumber, PgIndex, VolumeId } from '../../../../../src/log/lsn.ts';
import { KIND, LAST_PAGE, SegmentKeys } from '../../../../../storage-node/core/api/keys.ts';
import { SegmentHardStates } from '../../../../../storage-node/core/segment/hard-state-ops.ts';
import { SuspectPages } from '../../../../../storage-node/core/segment/suspect-pages.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

const page = (number: number): PageNumber => number as PageNumber;
const HARD_STATES = new SegmentHardStates('vol00000' as VolumeId, 2 as PgIndex);

describe('suspect pages', () => {
  test('behave as a set, whatever is added and resolved, and the hard state has them all', () => {
    const random = new SeededRandom(3);
    for (let round = 0; round < 50; round += 1) {
      const suspectPages = new SuspectPages(HARD_STATES);
      const twin = new Set<number>();
      let kept = new Uint8Array(0);
      for (let step = 0; step < 40; step += 1) {
        const first = random.below(60);
        const last = first + random.below(8);
        const isAdded = random.chance(0.6);
        const ops = isAdded
          ? suspectPages.add(page(first), page(last))
          : [suspectPages.settle(page(first), page(last))];
        for (const { value } of ops) kept = new Uint8Array(value ?? []);
        for (let at = first; at <= last; at += 1) {
          if (isAdded) twin.add(at);
          else twin.delete(at);
        }
        for (let at = 0; at < 70; at += 1) expect(suspectPages.covers(page(at))).toBe(twin.has(at));
      }
      const loaded = new SuspectPages(HARD_STATES);
      if (kept.length > 0) loaded.load(kept);
      expect(loaded.intervals).toEqual(suspectPages.intervals);
      for (const [index, interval] of suspectPages.intervals.entries()) {
        const next = suspectPages.intervals[index + 1];
        if (next !== undefined) expect(next.first).toBeGreaterThan(interval.last + 1);
      }
    }
  });

  test('are kept in few intervals, even if that includes extra pages', () => {
    const suspectPages = new SuspectPages(HARD_STATES);
    for (let at = 0; at < 5_000; at += 1) suspectPages.add(page(at * 3), page(at * 3));
    expect(suspectPages.intervals.length).toBeLessThanOrEqual(512);
    for (let at = 0; at < 5_000; at += 1) expect(suspectPages.covers(page(at * 3))).toBe(true);
  });
});

describe('suspect keys of the store', () => {
  const keys = new SegmentKeys('vol00000' as VolumeId, 2 as PgIndex);
  const other = new SegmentKeys('vol00000' as VolumeId, 3 as PgIndex);

  test('name the pages whose entries lie between them', () => {
    const between = (from: Uint8Array, to: Uint8Array) => keys.pagesIn({ gte: from, lt: to })[0] ?? null;
    expect(between(keys.bundle(page(5), 7 as never), keys.image(page(9), 1 as never))).toEqual({
      first: 5,
      last: 9,
    });
    // LevelDB shortens the keys of its index.
    const short = keys.bundle(page(0x0105), 7 as never).subarray(0, keys.progress.length + 3);
    expect(between(keys.bundle(page(5), 7 as never), short)).toEqual({ first: 5, last: 0x1ff });
    expect(between(new Uint8Array(0), new Uint8Array(16).fill(255))).toEqual({ first: 0, last: LAST_PAGE });
    expect(between(other.bundle(page(5), 7 as never), other.bundle(page(6), 7 as never))).toBeNull();
    expect(between(new Uint8Array(0), keys.image(page(9), 1 as never))).toEqual({ first: 0, last: 9 });
  });

  test('name all pages of the page maps between them', () => {
    const map = (number: number) => Uint8Array.of(KIND.map, ...keys.progress.subarray(1), 0, 0, 0, number);
    expect(keys.pagesIn({ gte: map(2), lt: map(3) })).toEqual([{ first: 128, last: 255 }]);
    expect(other.pagesIn({ gte: map(2), lt: map(3) })).toEqual([]);
  });

  test('touch what lies between them', () => {
    const all = { gte: new Uint8Array(0), lt: new Uint8Array(16).fill(255) };
    expect(keys.touches('manifest', all)).toBe(true);
    const chunks = { gte: keys.chunk(5 as never), lt: keys.chunk(9 as never) };
    expect(keys.touches('chunk', chunks)).toBe(true);
    expect(keys.touches('manifest', chunks)).toBe(false);
    expect(other.touches('chunk', chunks)).toBe(false);
    const manifest = { gte: keys.manifest, lt: Uint8Array.of(...keys.manifest, 0) };
    expect(keys.touches('manifest', manifest)).toBe(true);
    expect(other.touches('manifest', manifest)).toBe(false);
  });
});
