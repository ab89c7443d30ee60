/** A node whose disk lost or damaged pages never returns a wrong page, and repairs the pages by itself. */
import { describe, expect, test, vi } from 'vitest';
import type { Lsn, NodeId, PageNumber } from '../../../../../src/log/lsn.ts';
import {
  after,
  IMAGE,
  parseKey,
  parsePageKey,
  SegmentKeys,
} from '../../../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../../../storage-node/core/api/limits.ts';
import { StorageCluster } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const PAGES = 12;
const EVERYTHING = { gte: new Uint8Array(0), lt: new Uint8Array(16).fill(0xff) };

function opened(limits: Partial<CoreLimits> = {}, pgPages = 64) {
  const cluster = new StorageCluster({ limits: { roundRecords: 24, roundAgeMs: 100, ...limits } });
  const volume = new TestVolume('vol00000', { pgPages });
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  const append = (count: number, pages = PAGES) => {
    const records = volume.writeMany(count, pages);
    for (const node of cluster.nodeIds) {
      if (cluster.core(node) !== null)
        cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    }
    cluster.advance(200);
  };
  for (let i = 0; i < 6; i += 1) append(40);
  return { cluster, volume, append };
}

type World = ReturnType<typeof opened>;

function segmentOf({ cluster, volume }: World, node = NODE) {
  const segment = cluster.core(node)?.segments.get(volume.volume, 0 as never);
  if (segment == null) throw new Error('no segment');
  return segment;
}

/**
 * Reads every page at many read points; each read must be correct or refused. Returns the number of refusals.
 */
function readAll({ cluster, volume }: World, from = 0): number {
  let refused = 0;
  for (let lsn = from; lsn <= volume.lastLsn; lsn += 7) {
    for (let page = 1; page <= PAGES; page += 1) {
      const at = { run: volume.headRun, lsn: lsn as Lsn };
      const reply = cluster.ask(NODE, 'readPages', volume.readPages([page], at));
      if (reply.refusal !== null) {
        refused += 1;
        continue;
      }
      const wanted = volume.replay({ volume: volume.volume, ...at }, page);
      expect(Buffer.from(reply.pages[0]?.data ?? []).equals(Buffer.from(wanted ?? []))).toBe(true);
    }
  }
  return refused;
}

function pageEntries({ cluster }: World, page: number): Uint8Array[] {
  return [...cluster.disk(NODE).entries()]
    .map(([key]) => key)
    .filter((key) => parseKey(key)?.kind === 'page' && parsePageKey(key).page === page);
}

describe('found suspect pages', () => {
  test('of a damaged table are not read, are copied from a peer, and are then intact', () => {
    const world = opened();
    const { cluster, volume } = world;
    const keys = new SegmentKeys(volume.volume, 0 as never);
    // The newest entries of pages 3 to 5 are gone, as with a lost block.
    for (const page of [3, 4, 5])
      for (const key of pageEntries(world, page).slice(-3)) cluster.disk(NODE).delete(key);
    const suspectPages = {
      gte: keys.bundle(3 as PageNumber, 0 as Lsn),
      lt: keys.image(5 as PageNumber, 9_999 as Lsn),
    };
    for (const peer of cluster.nodeIds) if (peer !== NODE) cluster.cut(NODE, peer);
    cluster.restart(NODE, { suspectRanges: [suspectPages] });
    cluster.advance(500);
    expect(segmentOf(world).suspectPages.intervals).toEqual([{ first: 3, last: 5 }]);
    const code = (page: number) =>
      cluster.ask(NODE, 'readPages', volume.readPages([page], { lsn: volume.lastLsn })).refusal?.code ??
      'served';
    expect([2, 3, 4, 5, 6].map(code)).toEqual([
      'served',
      'QUARANTINED',
      'QUARANTINED',
      'QUARANTINED',
      'served',
    ]);
    expect(cluster.core(NODE)?.isIntact).toBe(false);

    // The pages stay suspect across a restart that finds no damage itself.
    cluster.restart(NODE);
    cluster.advance(500);
    expect([2, 3, 6].map(code)).toEqual(['served', 'QUARANTINED', 'served']);

    cluster.heal();
    cluster.advance(2_000);
    expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
    expect(cluster.core(NODE)?.isIntact).toBe(true);
    expect(readAll(world)).toBe(0);
    cluster.restart(NODE);
    cluster.advance(500);
    expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
    expect(readAll(world)).toBe(0);
  });

  test.each([
    ['the newest rounds', 3, false],
    ['the newest rounds and the progress record', 3, true],
  ])('marks of %s that are gone leave nothing behind that is read', (_, count, isProgressGone) => {
    const world = opened({ chainRecords: 3 });
    const { cluster, volume, append } = world;
    // These rounds are small, and many of them become one when they are redone.
    for (let i = 0; i < 9; i += 1) append(7, 2);
    const keys = new SegmentKeys(volume.volume, 0 as never);
    const disk = cluster.disk(NODE);
    const marks = [...disk.entries()].map(([key]) => key).filter((key) => parseKey(key)?.kind === 'round');
    const [first] = marks.slice(-count);
    if (first === undefined) throw new Error('no rounds');
    for (const key of marks.slice(-count)) disk.delete(key);
    const suspectRanges = [{ gte: first, lt: keys.rounds().lt }];
    if (isProgressGone) {
      disk.delete(keys.progress);
      suspectRanges.push({ gte: keys.progress, lt: after(keys.progress) });
    }
    cluster.restart(NODE, { suspectRanges });
    cluster.advance(500);
    // Images that were shortcuts are thinned out.
    for (let i = 0; i < 6; i += 1) append(29);
    cluster.advance(2_000);
    expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
    expect(readAll(world)).toBe(0);
  });

  test('without a damage report, a lost newest entry would be served as an older page after a restart', () => {
    // This is why suspect ranges exist: nothing else can detect the loss.
    const world = opened();
    for (const key of pageEntries(world, 3).slice(-3)) world.cluster.disk(NODE).delete(key);
    world.cluster.restart(NODE);
    expect(() => readAll(world)).toThrow();
  });

  test('grow with writes meanwhile and come out right', () => {
    const world = opened();
    const { cluster } = world;
    cluster.restart(NODE, { suspectRanges: [EVERYTHING] });
    // Its own lease promises have run out by then.
    cluster.advance(550);
    for (let i = 0; i < 10; i += 1) world.append(30);
    cluster.advance(4_000);
    expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
    expect(cluster.core(NODE)?.isIntact).toBe(true);
    expect(readAll(world)).toBe(0);
  });

  test('are not sent to any peer', () => {
    const world = opened();
    const { cluster, volume } = world;
    cluster.core(NODE)?.markPagesSuspect(segmentOf(world), 3 as PageNumber, 3 as PageNumber, 'test');
    const pull = (firstPage: number, lastPage: number) =>
      cluster.ask(NODE, 'pullPages', {
        clusterId: 'testcluster00001',
        volume: volume.volume,
        pg: 0 as never,
        throughLsn: 0 as Lsn,
        atLeastLsn: 0 as Lsn,
        firstPage,
        lastPage,
        cursor: null,
        maxBytes: 100_000,
      }).refusal?.code ?? 'given';
    expect([pull(1, 2), pull(2, 3), pull(4, 9)]).toEqual(['given', 'QUARANTINED', 'given']);
  });
});

describe('damage found', () => {
  test.each(['read', 'round', 'peer'] as const)('by a %s is repaired by itself', (who) => {
    const world = opened();
    const { cluster, volume } = world;
    const [key] = pageEntries(world, 3)
      .filter((entry) => parsePageKey(entry).kind !== IMAGE)
      .slice(-1);
    if (key === undefined) throw new Error('no bundle of page 3');
    const [, value] = [...cluster.disk(NODE).entries()].find(([other]) => Buffer.from(other).equals(key)) as [
      Uint8Array,
      Uint8Array,
    ];
    value[value.length - 3] = (value[value.length - 3] as number) ^ 1;
    cluster.restart(NODE);
    cluster.disk(NODE).put(key, value);
    if (who === 'read') {
      const reply = cluster.ask(NODE, 'readPages', volume.readPages([3], { lsn: volume.lastLsn }));
      expect(reply.refusal?.code).toBe('CORRUPT');
    } else if (who === 'peer') {
      cluster.ask(NODE, 'pullPages', {
        clusterId: 'testcluster00001',
        volume: volume.volume,
        pg: 0 as never,
        throughLsn: 0 as Lsn,
        atLeastLsn: 0 as Lsn,
        firstPage: 1,
        lastPage: 9,
        cursor: null,
        maxBytes: 100_000,
      });
    } else {
      cluster.advance(550);
      world.append(60);
    }
    expect(cluster.logs.some(({ node, message }) => node === NODE && message === 'found suspect pages')).toBe(
      true,
    );
    cluster.advance(1_000);
    expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
    expect(readAll(world)).toBe(0);
  });

  test('a head read that ends below the newest record known of the page is damage, not an answer', () => {
    const world = opened();
    const { cluster, volume } = world;
    // Entries vanish under a running node, because LevelDB silently skips a damaged block.
    for (const key of pageEntries(world, 3).slice(-3)) cluster.disk(NODE).delete(key);
    cluster.core(NODE)?.cache.dropSegment(segmentOf(world).name);
    expect(segmentOf(world).chains.heads.get(3 as PageNumber)?.newestLsn).toBeGreaterThan(0);
    const read = () => cluster.ask(NODE, 'readPages', volume.readPages([3], { lsn: volume.lastLsn }));
    expect(read().refusal?.code).toBe('CORRUPT');
    cluster.advance(1_000);
    expect(read().refusal).toBeNull();
    expect(readAll(world)).toBe(0);
  });
});

describe('scrub', () => {
  function scrub({ cluster }: World): ReturnType<typeof status> {
    cluster.ask(NODE, 'scrub', { clusterId: 'testcluster00001', start: true, onlyVolume: '' });
    cluster.advance(5_000);
    return status(cluster);
  }
  const status = (cluster: StorageCluster) =>
    cluster.ask(NODE, 'scrub', { clusterId: 'testcluster00001', start: false, onlyVolume: '' });

  test('finds nothing in a healthy cluster', () => {
    const world = opened();
    expect(scrub(world)).toMatchObject({
      running: false,
      checkedPages: PAGES,
      totalPages: PAGES,
      damagedPages: 0,
      unequalRanges: 0,
      findings: [],
    });
    expect(status(world.cluster).finishedMicros).toBeGreaterThan(0);
    expect(world.cluster.ask(NODE, 'status', { clusterId: '' }).lastScrubMicros).toBeGreaterThan(0);
  });

  test('finds by its peers that newest entries are lost, and repairs', () => {
    const world = opened();
    for (const key of pageEntries(world, 3).slice(-3)) world.cluster.disk(NODE).delete(key);
    world.cluster.restart(NODE);
    const reply = scrub(world);
    expect(reply.findings[0]).toMatch(/differ from the matching copies on .+/);
    expect(reply.pagesInDoubt).toBe(0);
    expect(readAll(world)).toBe(0);
  });

  test('repairs all of a long stretch of lost pages in one run', () => {
    const world = opened({}, 512);
    const { cluster } = world;
    const disk = cluster.disk(NODE);
    for (let i = 0; i < 3; i += 1) world.append(400, 400);
    const pageValues = () => [...disk.entries()].filter(([key]) => parseKey(key)?.kind === 'page');
    for (const [key, value] of pageValues())
      if (parsePageKey(key).page % 16 < 8) disk.put(key, new Uint8Array(value.length));
    // A read has found one of the pages first.
    cluster.core(NODE)?.markPagesSuspect(segmentOf(world), 2 as PageNumber, 2 as PageNumber, 'a read failed');
    scrub(world);
    cluster.advance(5_000);
    expect(status(cluster)).toMatchObject({ running: false, pagesInDoubt: 0 });
    expect(pageValues().filter(([, value]) => value[0] === 0).length).toBe(0);
  });

  test('deletes a damaged value before it writes the copy, so that the store can free its space', () => {
    const world = opened();
    const disk = world.cluster.disk(NODE);
    const key = pageEntries(world, 3)[0]!;
    disk.put(key, new Uint8Array(100));
    const write = vi.spyOn(disk, 'write');
    scrub(world);
    const ops = write.mock.calls.flat(2).filter((op) => Buffer.compare(op.key, key) === 0);
    expect(ops.map(({ type }) => type)).toEqual(['del', 'put']);
  });

  test('ends although no peer can repair a suspect page', () => {
    const world = opened();
    const { cluster } = world;
    for (const peer of cluster.nodeIds) if (peer !== NODE) cluster.cut(NODE, peer);
    cluster.core(NODE)?.markPagesSuspect(segmentOf(world), 2 as PageNumber, 2 as PageNumber, 'a read failed');
    scrub(world);
    cluster.advance(20_000);
    expect(status(cluster)).toMatchObject({ running: false, pagesInDoubt: 1 });
  });

  test('leaves nothing of a page that it found wrong in the memory of clones', () => {
    const world = opened({ cacheFromRecords: 1 });
    const { cluster, volume } = world;
    const at = { run: volume.headRun, lsn: volume.lastLsn };
    const clone = new TestVolume('clone000', { pgPages: 64, cloneOf: { of: volume, ...at } });
    cluster.ask(NODE, 'install', clone.install());
    const isRight = () => {
      const [page] = cluster.ask(NODE, 'readPages', clone.readPages([3], at)).pages;
      return Buffer.from(page?.data ?? []).equals(volume.replay({ volume: volume.volume, ...at }, 3)!);
    };
    for (const key of pageEntries(world, 3).slice(-3)) cluster.disk(NODE).delete(key);
    cluster.restart(NODE);
    expect(isRight()).toBe(false);
    scrub(world);
    expect(isRight()).toBe(true);
  });

  test('finds a damaged value, and one missing between others, in history that is never read', () => {
    for (const how of ['damaged', 'missing'] as const) {
      const world = opened();
      const bundles = pageEntries(world, 3).filter((entry) => parsePageKey(entry).kind !== IMAGE);
      const key = bundles[1] as Uint8Array;
      if (how === 'missing') world.cluster.disk(NODE).delete(key);
      else world.cluster.disk(NODE).put(key, new Uint8Array(90));
      expect(scrub(world)).toMatchObject({ damagedPages: 1, pagesInDoubt: 0 });
      expect(readAll(world)).toBe(0);
    }
  });

  test('pulls chunks of the log again that are damaged, or gone from the middle', () => {
    for (const how of ['damaged', 'missing'] as const) {
      const world = opened();
      const disk = world.cluster.disk(NODE);
      const log = () =>
        new Map(
          [...disk.entries()]
            .filter(([key]) => parseKey(key)?.kind === 'chunk')
            .map(([key, value]) => [Buffer.from(key).toString('hex'), Buffer.from(value).toString('hex')]),
        );
      const before = log();
      const keys = [...before.keys()].sort();
      const key = Buffer.from(keys[2] as string, 'hex');
      if (how === 'damaged') disk.put(key, new Uint8Array(90));
      else disk.delete(key);
      expect(scrub(world).findings).toEqual([
        expect.stringMatching(/^the log of vol00000\/0 .*: fetched again from a peer$/),
      ]);
      expect(log()).toEqual(before);
      expect(scrub(world).findings).toEqual([]);
    }
  });

  test('ends although the log grows faster than it walks', () => {
    const { cluster, volume } = opened();
    cluster.ask(NODE, 'scrub', { clusterId: 'testcluster00001', start: true, onlyVolume: '' });
    for (let step = 0; step < 20; step += 1) {
      for (let chunk = 0; chunk < 12; chunk += 1) {
        const records = volume.writeMany(2, PAGES);
        for (const node of cluster.nodeIds)
          cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
      }
      cluster.advance(60);
    }
    expect(status(cluster)).toMatchObject({ running: false, findings: [] });
  });

  test('does not report as lost what is collected while it walks the log', () => {
    const world = opened({
      collectIntervalMs: 50,
      gossipQuietIntervalMs: 5,
      gossipIntervalMs: 5,
      cachedRounds: 2,
      flushAfterLogBytes: 1,
    });
    const { cluster, volume } = world;
    for (const walkedMs of [50, 100, 150, 200, 250, 300]) {
      // The log is kept for an unreachable peer until the walk has begun.
      cluster.cut(NODE, 'az3-b' as NodeId);
      for (let chunk = 0; chunk < 50; chunk += 1) {
        const records = volume.writeMany(4, PAGES);
        for (const node of cluster.nodeIds)
          cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
      }
      cluster.advance(1_000);
      cluster.ask(NODE, 'scrub', { clusterId: 'testcluster00001', start: true, onlyVolume: '' });
      cluster.advance(walkedMs);
      cluster.heal();
      cluster.advance(2_000);
      expect(status(cluster)).toMatchObject({ running: false, findings: [] });
    }
    expect(segmentOf(world).log.collected).toBeGreaterThan(0);
  });

  test('of a volume leaves others alone', () => {
    const world = opened();
    world.cluster.ask(NODE, 'scrub', { clusterId: 'testcluster00001', start: true, onlyVolume: 'other' });
    world.cluster.advance(500);
    expect(status(world.cluster)).toMatchObject({ running: false, totalPages: 0 });
  });
});

test('a suspect commit index resolves no points in time until it has been copied again', () => {
  const world = opened();
  const { cluster, volume } = world;
  const keys = new SegmentKeys(volume.volume, 0 as never);
  const range = keys.commitsBetween(0 as Lsn);
  for (const [key] of cluster.disk(NODE).entries())
    if (parseKey(key)?.kind === 'commits') cluster.disk(NODE).delete(key);
  for (const peer of cluster.nodeIds) if (peer !== NODE) cluster.cut(NODE, peer);
  cluster.restart(NODE, { suspectRanges: [range] });
  cluster.advance(500);
  const find = () =>
    cluster.ask(NODE, 'findCommit', {
      clusterId: 'testcluster00001',
      volume: volume.volume,
      pg: 0 as never,
      run: volume.headRun,
      fromLsn: 1 as Lsn,
      throughLsn: 100 as Lsn,
      throughMicros: Number.MAX_SAFE_INTEGER,
      requiredScl: 100 as Lsn,
    });
  expect(find().refusal?.code).toBe('QUARANTINED');
  expect(
    cluster.ask(NODE, 'readPages', volume.readPages([1, 2, 3], { lsn: volume.lastLsn })).refusal,
  ).toBeNull();
  cluster.heal();
  cluster.advance(1_000);
  expect(find()).toMatchObject({ lsn: 100, commitTimeMicros: 1_000, refusal: null });
  expect(cluster.core(NODE)?.isIntact).toBe(true);
});

test('suspect store keys of a segment other than its pages', () => {
  const world = opened();
  const keys = new SegmentKeys(world.volume.volume, 0 as never);
  const at = (key: Uint8Array) => ({ gte: key, lt: after(key) });
  // Without the newest retention value, the node cannot know which history is complete.
  world.cluster.restart(NODE, { suspectRanges: [at(keys.retention)] });
  world.cluster.pump();
  expect(segmentOf(world).suspectPages.covers(1 as PageNumber)).toBe(true);
  world.cluster.advance(1_000);
  expect(segmentOf(world).suspectPages.isEmpty).toBe(true);
  // Without the newest manifest, the node may not vouch for what it lacks until its peers have responded.
  world.cluster.restart(NODE, { suspectRanges: [at(keys.manifest)] });
  world.cluster.pump();
  expect(segmentOf(world).isQuarantined).toBe(true);
  world.cluster.advance(3_000);
  expect(segmentOf(world).isQuarantined).toBe(false);
  expect(readAll(world)).toBe(0);
});
