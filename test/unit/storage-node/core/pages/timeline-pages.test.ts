/**
 * Tests the cost of pages of clones, and of pages after backtracks and lost rounds, and what may be cached of
 * them.
 */
import { expect, test, vi } from 'vitest';
import type { KvEntry } from '../../../../../src/env/env.ts';
import type { Lsn, NodeId, PageNumber, RunId } from '../../../../../src/log/lsn.ts';
import { after, parseKey, parsePageKey, SegmentKeys } from '../../../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../../../storage-node/core/api/limits.ts';
import { StorageCluster, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const RUN = 0 as RunId;

/** Sets up one storage node with volumes on it. */
function world(limits: Partial<CoreLimits> = {}) {
  const cluster = new StorageCluster({
    limits: { roundAgeMs: 50, ...limits },
    nodes: TEST_NODES.slice(0, 1),
  });
  const open = (name: string, of?: TestVolume) => {
    const cloneOf = of === undefined ? null : { of, run: RUN, lsn: of.lastLsn };
    const volume = new TestVolume(name, { pgPages: 64, cloneOf });
    cluster.ask(NODE, 'install', volume.install());
    return volume;
  };
  const write = (to: TestVolume, ...pages: number[]) => {
    const records = pages.map((page) => to.write(page, to.lastLsn, { length: 3 }));
    cluster.ask(NODE, 'append', to.append(records, { vdl: to.lastLsn }));
    cluster.advance(100);
  };
  const rewind = (volume: TestVolume, lsn: number) => {
    volume.takeOver('w2', volume.lastLsn, { run: RUN, lsn: lsn as Lsn });
    cluster.ask(NODE, 'fence', volume.fence());
    cluster.advance(600);
    cluster.ask(NODE, 'install', volume.install());
  };
  const read = (of: TestVolume, page: number) =>
    cluster.ask(NODE, 'readPages', of.readPages([page], { lsn: of.lastLsn }));
  /** Counts the entries that the store returns during `work`. */
  const entriesOf = (work: () => void) => {
    const disk = cluster.disk(NODE);
    const query = disk.query.bind(disk);
    let count = 0;
    disk.query = (queries) => {
      const results = query(queries);
      for (const result of results) count += result.length;
      return results;
    };
    work();
    disk.query = query;
    return count;
  };
  return { cluster, open, write, rewind, read, entriesOf };
}

test('a scan at the head fetches only the newest images, unless a backtrack has rewound them', () => {
  const { cluster, open, rewind } = world();
  const volume = open('vol00000');
  const pages = [1, 2, 3, 4];
  for (const version of [1, 2]) {
    const images = pages.map((page) => volume.write(page, version, { image: true }));
    cluster.ask(NODE, 'append', volume.append(images, { vdl: volume.lastLsn }));
    cluster.advance(500);
  }
  const query = vi.spyOn(cluster.disk(NODE), 'query');
  const scannedLsns = () =>
    cluster
      .ask(NODE, 'readPages', volume.readPages(pages, { lsn: volume.lastLsn }))
      .pages.map(({ lsn }) => lsn);
  expect(scannedLsns()).toEqual([5, 6, 7, 8]);
  const fetched = query.mock.results.flatMap(({ value }) => value.flat() as KvEntry[]);
  expect(fetched.filter(({ omitted }) => omitted === undefined)).toHaveLength(pages.length);

  rewind(volume, 4);
  cluster.ask(NODE, 'append', volume.append([volume.write(9, 1, { image: true })], { vdl: volume.lastLsn }));
  cluster.advance(500);
  expect(scannedLsns()).toEqual([1, 2, 3, 4]);
});

test.each([0, 1, 9])('a chain of %i bundles takes one query, which ends at its image', (bundles) => {
  const { cluster, open, write, read, entriesOf } = world();
  const volume = open('vol00000');
  for (let i = 0; i < 40; i += 1) {
    const image = volume.write(1, i, { image: true });
    cluster.ask(NODE, 'append', volume.append([image], { vdl: volume.lastLsn }));
  }
  cluster.advance(500);
  for (let i = 0; i < bundles; i += 1) {
    write(volume, 1, 1 + (i % 2));
    cluster.advance(500);
  }
  const core = cluster.core(NODE)!;
  for (const { name } of core.segments.all()) core.cache.dropSegment(name);
  const query = vi.spyOn(cluster.disk(NODE), 'query');
  expect(entriesOf(() => expect(read(volume, 1).refusal).toBeNull())).toBe(bundles + 1);
  expect(query).toHaveBeenCalledOnce();
});

test('a clone rewound to its start does not read through what was rewound', () => {
  const { open, write, rewind, read, entriesOf } = world();
  const root = open('vol00000');
  write(root, 1);
  const clone = open('clone001', root);
  for (let i = 0; i < 100; i += 1) write(clone, 1);
  rewind(clone, root.lastLsn);
  read(clone, 1);
  expect(entriesOf(() => read(clone, 1))).toBeLessThan(5);
});

test('rounds do not repeatedly materialize what they cannot store', () => {
  const { cluster, open, write, rewind, read, entriesOf } = world({ pageCacheBytes: 6 * 4096 });
  const volume = open('vol00000');
  for (let i = 0; i < 40; i += 1) write(volume, 1, 2, 3, 4, 5, 6);
  rewind(volume, volume.lastLsn - 7);
  // This imitates other volumes filling the cache.
  Object.assign(cluster.core(NODE)!.cache, { maxPages: 2 });
  const counts = [0, 1, 2, 3, 4].map(() => {
    const count = entriesOf(() => write(volume, 20));
    for (const page of [1, 2, 3, 4, 5, 6]) read(volume, page);
    return count;
  });
  expect(counts.slice(3)).toEqual([0, 0]);
});

test('after a backtrack a long chain is materialized once', () => {
  const { open, write, rewind, read, entriesOf } = world();
  const volume = open('vol00000');
  for (let i = 0; i < 60; i += 1) write(volume, 1);
  rewind(volume, volume.lastLsn - 4);
  read(volume, 1);
  expect(entriesOf(() => read(volume, 1))).toBe(0);
});

test("a clone keeps nothing of a parent's page that became suspect while it was read", () => {
  const { cluster, open, write, read } = world({ cacheFromRecords: 1 });
  const root = open('vol00000');
  write(root, 2);
  const middle = open('clone001', root);
  write(middle, 1, 1, 2);
  write(middle, 1);
  const top = open('clone002', middle);
  const disk = cluster.disk(NODE);
  const ofPage = [...disk.entries()]
    .map(([key]) => key)
    .filter((key) => {
      const parsed = parseKey(key);
      return parsed?.kind === 'page' && parsed.volume === middle.volume && parsePageKey(key).page === 1;
    });
  disk.delete(ofPage.at(-1) as Uint8Array);
  cluster.restart(NODE);
  cluster.advance(1_000);
  cluster.send(NODE, 'readPages', top.readPages([1, 2], { lsn: top.lastLsn }), () => {});
  // This runs the request, then the store's first response. Page 2 needs another one, from `root`.
  cluster.runOne();
  cluster.runOne();
  const core = cluster.core(NODE)!;
  core.markPagesSuspect(
    core.segments.get(middle.volume, 0 as never)!,
    1 as PageNumber,
    1 as PageNumber,
    'outvoted',
  );
  cluster.pump();
  expect(read(top, 1).refusal?.code).toBe('QUARANTINED');
});

test('a second restart before the first round still detects the output of lost rounds', () => {
  const { cluster, open, write } = world({ cachedRounds: 4, collectIntervalMs: 100_000 });
  const volume = open('vol00000');
  const { progress } = new SegmentKeys(volume.volume, 0 as never);
  const disk = cluster.disk(NODE);
  for (let i = 0; i < 6; i += 1) write(volume, 1, 2);
  const [, old] = [...disk.entries()].find(([key]) => Buffer.from(key).equals(progress))!;
  for (let i = 0; i < 9; i += 1) write(volume, 1, 2);
  disk.put(progress, old);
  const through = () => cluster.core(NODE)!.segments.get(volume.volume, 0 as never)!.log.lostThrough;
  const suspectRanges = [{ gte: progress, lt: after(progress) }];
  for (const _ of [1, 2]) {
    cluster.restart(NODE, { suspectRanges });
    cluster.pump();
    expect(through()).toBe(volume.lastLsn);
  }
});
