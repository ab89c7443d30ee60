/** What backtracks undo and what small changes pile up must cost neither space nor time for good. */
import { describe, expect, test, vi } from 'vitest';
import { PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import type { KvEntry } from '../../../../../src/env/env.ts';
import type { Lsn, NodeId, PgIndex } from '../../../../../src/log/lsn.ts';
import { KIND, parsePageKey } from '../../../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../../../storage-node/core/api/limits.ts';
import type { Segment } from '../../../../../storage-node/core/segment/segment.ts';
import { StorageCluster } from '../../../../support/storage/storage-cluster.ts';
import { type TestRecord, TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const PAGES = [1, 2, 3, 4];

/** Returns a volume whose pages have an image and a delta in separate entries. */
function started(options: { readonly limits?: Partial<CoreLimits> } = {}) {
  const limits = { roundAgeMs: 50, collectIntervalMs: 100, logIdleMs: 1_000, ...options.limits };
  const cluster = new StorageCluster({ ...options, limits });
  const volume = new TestVolume('vol00000', { pgPages: 8 });
  const install = (retention = volume.retention(0)): void => {
    for (const node of cluster.nodeIds) cluster.call(node, 'install', volume.install(0, retention));
  };
  const append = (records: readonly TestRecord[], waitMs = 200): void => {
    for (const node of cluster.nodeIds)
      cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    cluster.advance(waitMs);
  };
  const write = (fill: number, how = {}): void => append(PAGES.map((page) => volume.write(page, fill, how)));
  install();
  write(1, { image: true });
  write(2);
  const clean = { run: volume.headRun, lsn: volume.lastLsn };
  const backtrack = (to = clean): void => {
    volume.takeOver(`w${volume.epoch.number + 1}`, volume.lastLsn, to);
    install();
  };
  const expire = (pins: Parameters<TestVolume['retention']>[1] = []): void => {
    install(volume.retention(volume.lastLsn, pins));
    cluster.advance(3_000);
  };
  const entries = () => [...cluster.disk(NODE).entries()].filter(([key]) => key[0] === KIND.page);
  const storedPages = (): number =>
    entries().reduce((sum, [, value]) => sum + value.length, 0) / PAGE_SIZE_BYTES;
  const read = (at = { run: volume.headRun, lsn: volume.lastLsn }, pages = PAGES): string => {
    const reply = cluster.ask(NODE, 'readPages', volume.readPages(pages, at));
    const isRight = reply.pages.every(
      ({ page, data }) =>
        Buffer.compare(data, volume.replay({ volume: volume.volume, ...at }, page) ?? new Uint8Array(0)) ===
        0,
    );
    return reply.refusal?.code ?? (isRight ? 'right' : 'wrong');
  };
  const readWithoutCleanDelta = (): string => {
    const [key] =
      entries().findLast(([key]) => parsePageKey(key).page === 1 && parsePageKey(key).lsn <= clean.lsn) ?? [];
    let outcome = '';
    cluster.core(NODE)?.cache.clear();
    cluster.disk(NODE).hide(key as Uint8Array, () => {
      outcome = read(undefined, [1]);
    });
    return outcome;
  };
  const segment = () => cluster.core(NODE)?.segments.get(volume.volume, 0 as PgIndex) as Segment;
  return {
    cluster,
    volume,
    append,
    write,
    backtrack,
    expire,
    storedPages,
    read,
    readWithoutCleanDelta,
    segment,
  };
}

describe('undone records', () => {
  function undone(times: number) {
    const rig = started();
    for (let fill = 0; fill < times; fill += 1) {
      rig.write(fill, { image: true });
      rig.backtrack();
    }
    return rig;
  }

  test('expire although their pages never change again', () => {
    const { storedPages, expire, read, write } = undone(5);
    expect(storedPages()).toBeGreaterThan(6 * PAGES.length);
    expire();
    expect(storedPages()).toBeLessThan(1.1 * PAGES.length);
    expect(read()).toBe('right');
    write(9);
    expect(read()).toBe('right');
  });

  test('of a large commit expire on a node whose disk is too full for the rest of them', () => {
    const { cluster, volume, write, expire, read, storedPages, segment } = started();
    const before = { run: volume.headRun, lsn: volume.lastLsn };
    const setSpace = (freeSpace: 'short' | 'enough') =>
      Object.assign(cluster.core(NODE) as object, { freeSpace });
    write(3, { image: true });
    setSpace('short');
    const rest = [5, 6].map((page) => volume.write(page, 3, { image: true }));
    for (const node of cluster.nodeIds.slice(1)) cluster.ask(node, 'append', volume.append(rest));
    volume.abandonSpan('w9', before);
    const floor = ((volume.runs.at(-1)?.firstLsn as number) - 1) as Lsn;
    for (const node of cluster.nodeIds)
      cluster.call(node, 'install', volume.install(0, volume.retention(floor)));
    cluster.advance(3_000);
    expect(segment().scl).toBe(before.lsn + PAGES.length);
    expect(storedPages()).toBeLessThan(1.1 * PAGES.length);
    setSpace('enough');
    cluster.advance(10_000);
    expect(segment().scl).toBeGreaterThanOrEqual(before.lsn + PAGES.length + rest.length);
    expect(storedPages()).toBeLessThan(1.1 * PAGES.length);
    write(9);
    expire();
    expect(read()).toBe('right');
  });

  test('stay while their bundle reaches the GC horizon', () => {
    const { cluster, volume, append, backtrack, read } = started();
    // The image leaves a garbage mark, so that collection examines the page.
    append([volume.write(1, 2, { image: true })]);
    append([3, 4].map((fill) => volume.write(1, fill)));
    const horizon = { run: volume.headRun, lsn: volume.lastLsn };
    backtrack();
    cluster.call(NODE, 'install', volume.install(0, volume.retention(horizon.lsn)));
    cluster.advance(3_000);
    expect([read(horizon), read()]).toEqual(['right', 'right']);
  });

  test('stay if a pin sees them', () => {
    const { volume, write, backtrack, expire, read, storedPages } = undone(2);
    write(7, { image: true });
    const pinned = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
    backtrack();
    expire([{ name: 'pin', point: pinned }]);
    expect([read(pinned), read()]).toEqual(['right', 'right']);
    expect(storedPages()).toBeLessThan(2.1 * PAGES.length);
  });

  test('leave a stub that reveals the loss of the record before them', () => {
    const { expire, write, readWithoutCleanDelta } = undone(3);
    write(9);
    expire();
    expect(readWithoutCleanDelta()).toBe('CORRUPT');
  });

  test('are skipped by a read, which still notices the loss of the record before them', () => {
    const entriesRead = (times: number): number => {
      const { cluster, volume, append, read, readWithoutCleanDelta } = undone(times);
      append([volume.write(5, 9, { image: true })]);
      const query = vi.spyOn(cluster.disk(NODE), 'query');
      expect(read(undefined, [1])).toBe('right');
      const count = query.mock.results.flatMap(({ value }) => value.flat() as KvEntry[]).length;
      expect(readWithoutCleanDelta()).toBe('CORRUPT');
      return count;
    };
    expect(entriesRead(60)).toBe(entriesRead(12));
  });

  test('do not pile up in memory if backtracks come faster than rounds', () => {
    const { volume, append, backtrack, segment } = started({ limits: { roundAgeMs: 60_000 } });
    for (let fill = 0; fill < 60; fill += 1) {
      append([volume.write(1, fill)], 100);
      backtrack();
    }
    expect(segment().held.recordCount).toBeLessThan(12);
  });
});

describe('the chains of an idle segment', () => {
  function chained() {
    const rig = started({ limits: { chainRecords: 4 } });
    for (let fill = 0; fill < 10; fill += 1) rig.write(fill, { offset: 0, length: 1_000 });
    // The newest record is at the GC horizon, and so replaces nothing yet.
    rig.append([rig.volume.write(5, 1, { image: true })]);
    return rig;
  }

  test('are folded once their history has expired, and not before', () => {
    const { cluster, storedPages, expire, read } = chained();
    cluster.advance(3_000);
    expect(storedPages()).toBeGreaterThan(4 * PAGES.length);
    expect(cluster.ask(NODE, 'status', { clusterId: '' }).space?.historyBytes).toBeGreaterThan(
      12 * PAGE_SIZE_BYTES,
    );
    expire();
    expect(storedPages()).toBeLessThan(1.1 * 5);
    expect(read()).toBe('right');
    const { space } = cluster.ask(NODE, 'status', { clusterId: '' });
    expect(space?.liveBytes).toBe(5 * PAGE_SIZE_BYTES);
    expect(space?.historyBytes).toBeLessThan(PAGE_SIZE_BYTES);
  });

  test('are not folded where a backtrack ends within a bundle', () => {
    const { volume, append, backtrack, expire, read, storedPages } = started();
    const records = [3, 4, 5].flatMap((fill) =>
      PAGES.map((page) => volume.write(page, fill, { offset: 0, length: 3_000 })),
    );
    const within = { run: volume.headRun, lsn: (volume.lastLsn - PAGES.length) as Lsn };
    append(records);
    backtrack(within);
    append([volume.write(5, 1, { image: true })]);
    expire();
    expect(storedPages()).toBeGreaterThan(3 * PAGES.length);
    expect(read()).toBe('right');
  });

  test('keep a folded image that has the key of a computed one', () => {
    const { cluster, volume, write, expire, read, append } = started({
      limits: { chainRecords: 0, cacheFromRecords: 99, pageCacheBytes: 1 },
    });
    for (let fill = 0; fill < 5; fill += 1) write(fill, { offset: 0, length: 1_000 });
    append([volume.write(5, 1, { image: true })]);
    expire();
    const folded = { run: volume.headRun, lsn: volume.lastLsn as Lsn };
    write(7);
    cluster.core(NODE)?.cache.clear();
    expect([read(folded), read()]).toEqual(['right', 'right']);
  });
});
