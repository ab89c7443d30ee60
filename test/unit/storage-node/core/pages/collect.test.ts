import { describe, expect, test, vi } from 'vitest';
import { MIB } from '../../../../../src/base/limits.ts';
import type { KvEntry } from '../../../../../src/env/env.ts';
import type { Lsn, NodeId, RunId } from '../../../../../src/log/lsn.ts';
import type { CoreEffect } from '../../../../../storage-node/core/api/effects.ts';
import {
  after,
  IMAGE,
  KIND,
  LAST_PAGE,
  parsePageKey,
  trailingLsn,
} from '../../../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../../../storage-node/core/api/limits.ts';
import { StorageNodeCore } from '../../../../../storage-node/core/node.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { type TestRecord, TestVolume } from '../../../../support/storage/storage-volume.ts';

const NODE = 'az1-a' as NodeId;
const LIMITS = {
  roundAgeMs: 50,
  chainRecords: 3,
  keptImageDeltaBytes: 20,
  collectIntervalMs: 100,
  cachedRounds: 3,
  flushAfterLogBytes: 1,
};

function grown(limits: Partial<CoreLimits> = {}, pgPages = 4) {
  const cluster = new StorageCluster({ limits: { ...LIMITS, ...limits } });
  const volume = new TestVolume('vol00000', { pgPages });
  for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
  const append = (count: number, nodes = cluster.nodeIds) => {
    const records = volume.writeMany(count, 4);
    for (const node of nodes) cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    cluster.advance(150);
  };
  const raise = (floor: number, pins: Parameters<TestVolume['retention']>[1] = []) => {
    for (const node of cluster.nodeIds) {
      cluster.call(node, 'install', volume.install(0, volume.retention(floor, pins)));
    }
    cluster.advance(8_000);
  };
  const keys = (kind: number) =>
    [...cluster.disk(NODE).entries()].map(([key]) => key).filter((key) => key[0] === kind);
  const pageLsns = () => keys(KIND.page).map((key) => parsePageKey(key).lsn);
  const chunkLsns = () => keys(KIND.chunk).map(trailingLsn);
  const isRight = (lsn: number, run = 0) => {
    const at = { run: run as RunId, lsn: lsn as Lsn };
    const reply = cluster.ask(NODE, 'readPages', volume.readPages([1, 2, 3, 4], at));
    if (reply.refusal !== null) return reply.refusal.code;
    return reply.pages.every(({ page, data }) => {
      const expected = volume.replay({ volume: volume.volume, ...at }, page) ?? new Uint8Array(0);
      return Buffer.compare(data, expected) === 0;
    });
  };
  return { cluster, volume, append, raise, pageLsns, chunkLsns, isRight };
}

function storedBytes(cluster: StorageCluster): number {
  const chunks = [...cluster.disk(NODE).entries()].filter(([key]) => key[0] === KIND.chunk);
  return chunks.reduce((sum, [, value]) => sum + value.length, 0);
}

describe('garbage collection', () => {
  test('reads no image that the store can omit', () => {
    const { cluster, volume, append, raise, pageLsns, isRight } = grown();
    for (let i = 0; i < 10; i += 1) append(12);
    const before = pageLsns().length;
    const query = vi.spyOn(cluster.disk(NODE), 'query');
    raise(100);
    const entries = query.mock.results.flatMap(({ value }) => value.flat() as KvEntry[]);
    const images = entries.filter(({ key }) => key[0] === KIND.page && parsePageKey(key).kind === IMAGE);
    expect(images.filter(({ value }) => value.length === 0).length).toBeGreaterThan(images.length / 2);
    expect(pageLsns().length).toBeLessThan(before / 2);
    for (let lsn = 100; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn)).toBe(true);
  });

  test('gives way between its steps, but not while a repair waits for it', () => {
    const restsIn = (isDamaged: boolean) => {
      const { cluster, append, raise } = grown({ collectBatch: 2 });
      for (let i = 0; i < 10; i += 1) append(12);
      for (const disk of isDamaged ? cluster.nodeIds.map((node) => cluster.disk(node)) : [])
        for (const [key] of [...disk.entries()])
          if (key[0] === KIND.page) disk.write([{ type: 'put', key, value: new Uint8Array(9) }]);
      const step = vi.spyOn(StorageNodeCore.prototype, 'step');
      raise(100);
      const effects = step.mock.results.flatMap(({ value }) => value as CoreEffect[]);
      step.mockRestore();
      return effects.filter((effect) => effect.kind === 'pause' && effect.givesWay === true).length;
    };
    expect(restsIn(false)).toBeGreaterThan(0);
    expect(restsIn(true)).toBe(0);
  });

  test('deletes the log that is in page form regardless of the GC horizon, except what a lost round would need', () => {
    const { cluster, volume, append, chunkLsns, isRight } = grown();
    for (let i = 0; i < 10; i += 1) append(12);
    cluster.advance(8_000);
    const segment = cluster.core(NODE)?.segments.get(volume.volume, 0 as never);
    expect(segment?.log.neededFrom).toBe(84);
    expect(chunkLsns()).toEqual([96, 108, 120]);
    const stored = storedBytes(cluster);
    // The records have only a few bytes, so their accounted size in memory is considerably larger.
    expect(segment?.log.bytes).toBeGreaterThan(0.5 * stored);
    expect(segment?.log.bytes).toBeLessThan(2 * stored);
    for (let lsn = 1; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn)).toBe(true);
  });

  test('keeps the log that rounds need until they are flushed to tables', () => {
    const { cluster, volume, append, chunkLsns, isRight } = grown({ flushAfterLogBytes: 1 * MIB });
    for (let i = 0; i < 10; i += 1) append(12);
    cluster.advance(8_000);
    expect(chunkLsns()).toHaveLength(10);
    // The store loses a round between others, and the rounds are redone.
    cluster.restart(NODE, { loseWrite: 1 });
    cluster.advance(8_000);
    expect(cluster.logs.some((line) => line.message.includes('lost a coalescing round'))).toBe(true);
    expect(cluster.logs.some((line) => line.message.includes('needs hydration'))).toBe(false);
    for (let lsn = 1; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn)).toBe(true);
  });

  test('deletes page history below the GC horizon, but nothing that a point at or above it needs', () => {
    const { cluster, volume, append, raise, pageLsns, isRight } = grown();
    for (let i = 0; i < 10; i += 1) append(12);
    const before = pageLsns().length;
    raise(100);
    expect(pageLsns().length).toBeLessThan(before / 2);
    for (let lsn = 100; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn)).toBe(true);
    expect(isRight(99)).toBe('GONE');
    // The log and the remembered chain of rounds now begin in the middle. A restart accepts that as normal.
    cluster.restart(NODE);
    cluster.pump();
    expect(cluster.core(NODE)?.segments.get(volume.volume, 0 as never)).toMatchObject({
      scl: volume.lastLsn,
      quarantine: null,
    });
    expect(cluster.logs.some((line) => line.message.includes('lost a coalescing round'))).toBe(false);
    expect(isRight(volume.lastLsn)).toBe(true);
  });

  test('keeps pinned points, and what the head descends from, however old', () => {
    const { cluster, volume, append, raise, isRight } = grown();
    for (let i = 0; i < 6; i += 1) append(12);
    volume.branch(volume.lastLsn, { run: 0 as RunId, lsn: 30 as Lsn });
    for (const node of cluster.nodeIds) cluster.ask(node, 'install', volume.install());
    append(6);
    const pins = [{ name: 'p', point: { volume: volume.volume, run: 0 as RunId, lsn: 55 as Lsn } }];
    raise(volume.lastLsn - 2, pins);
    expect(isRight(55)).toBe(true);
    expect(isRight(56)).toBe('GONE');
    for (let lsn = volume.lastLsn - 2; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn, 1)).toBe(true);
  });

  test("keeps a clone's deltas on a page of its parent, when only another branch has an image of that page", () => {
    const { cluster, volume: parent } = grown();
    cluster.ask(NODE, 'append', parent.append(parent.writeMany(8, 4), { vdl: parent.lastLsn }));
    const cloneOf = { of: parent, run: 0 as RunId, lsn: 8 as Lsn };
    const clone = new TestVolume('clone000', { pgPages: 4, cloneOf });
    const install = (floor: number) => cluster.ask(NODE, 'install', clone.install(0, clone.retention(floor)));
    const write = (count: number, image: boolean) => {
      for (let i = 0; i < count; i += 1) {
        cluster.ask(NODE, 'append', clone.append([clone.write(1, i, { image })], { vdl: clone.lastLsn }));
      }
      cluster.advance(200);
    };
    install(0);
    write(2, false);
    clone.branch(clone.lastLsn);
    install(0);
    write(2, true);
    clone.branch(clone.lastLsn, { run: 0 as RunId, lsn: 1 as Lsn });
    install(0);
    write(1, false);
    install(clone.lastLsn);
    cluster.advance(8_000);
    const at = { run: clone.headRun, lsn: clone.lastLsn };
    const reply = cluster.ask(NODE, 'readPages', clone.readPages([1], at));
    const expected = clone.replay({ volume: clone.volume, ...at }, 1) as Uint8Array;
    expect(Buffer.compare(reply.pages[0]?.data as Uint8Array, expected)).toBe(0);
  });

  test('continues after a takeover: the end of the earlier run retains nothing once the GC horizon has passed it', () => {
    const { cluster, volume, append, raise, pageLsns, isRight } = grown();
    append(12);
    volume.takeOver('w2');
    raise(0);
    for (let i = 0; i < 10; i += 1) append(12);
    const before = pageLsns().length;
    raise(volume.lastLsn);
    expect(pageLsns().length).toBeLessThan(before / 2);
    expect(isRight(volume.lastLsn, 1)).toBe(true);
    expect(cluster.core(NODE)?.isIntact).toBe(true);
  });

  test.each([false, true])(
    'deletes what a pin kept once the pin is gone (restart: %s), and refuses to read it from then on',
    (restarts) => {
      const { cluster, volume, append, raise, pageLsns, isRight } = grown();
      for (let i = 0; i < 10; i += 1) append(12);
      const pins = [{ name: 'p', point: { volume: volume.volume, run: 0 as RunId, lsn: 20 as Lsn } }];
      raise(100, pins);
      expect(isRight(20)).toBe(true);
      if (restarts) {
        cluster.restart(NODE);
        cluster.pump();
      }
      raise(100);
      expect(Math.min(...pageLsns())).toBeGreaterThan(20);
      // The earlier value arrives late.
      raise(100, pins);
      expect(isRight(20)).toBe('GONE');
      for (let lsn = 100; lsn <= volume.lastLsn; lsn += 1) expect(isRight(lsn)).toBe(true);
    },
  );

  test('deletes the pages of an abandoned branch when it leaves the window, and has their space reclaimed', () => {
    const cluster = new StorageCluster({ limits: LIMITS, nodes: TEST_NODES.slice(0, 1) });
    const volume = new TestVolume('vol00000', { pgPages: 512 });
    const pages = () => [...cluster.disk(NODE).entries()].filter(([key]) => key[0] === KIND.page).length;
    const raise = (floor: number) => {
      cluster.ask(NODE, 'install', volume.install(0, volume.retention(floor)));
      cluster.advance(1_000);
    };
    const write = (first: number, length: number) => {
      const records = Array.from({ length }, (_, i) => volume.write(first + i, i));
      cluster.ask(NODE, 'append', volume.append(records, { vdl: volume.lastLsn }));
    };
    raise(0);
    for (const first of [1, 101, 201]) write(first, 100);
    volume.takeOver('w2', volume.lastLsn, { run: 0 as RunId, lsn: 10 as Lsn });
    raise(0);
    write(1, 2);
    raise(300);
    expect([pages(), cluster.reclaimed]).toEqual([302, []]);
    raise(volume.lastLsn);
    expect(pages()).toBe(12);
    const [range] = cluster.reclaimed;
    expect([range?.gte[0], cluster.reclaimed.length]).toEqual([KIND.page, 1]);
  });

  test('leaves of an erased page an image without bytes that a delta can follow', () => {
    const cluster = new StorageCluster({ limits: LIMITS, nodes: TEST_NODES.slice(0, 1) });
    const volume = new TestVolume('vol00000', { pgPages: 4 });
    const append = (made: TestRecord) => {
      cluster.ask(NODE, 'append', volume.append([made], { vdl: volume.lastLsn }));
      cluster.advance(1_000);
    };
    cluster.ask(NODE, 'install', volume.install());
    append(volume.write(1, 1));
    append(volume.erase(1));
    append(volume.write(1, 2));
    cluster.ask(NODE, 'install', volume.install(0, volume.retention(3)));
    cluster.advance(1_000);
    const stored = [...cluster.disk(NODE).entries()].filter(([key]) => key[0] === KIND.page);
    expect(stored.map(([, value]) => value.length > 4_096)).toEqual([false, false]);
    const at = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
    const [page] = cluster.ask(NODE, 'readPages', volume.readPages([1], at)).pages;
    expect(Buffer.from(page?.data ?? [])).toEqual(Buffer.from(volume.replay(at, 1) ?? [1]));
  });

  test('compacts even small deletions, once, when the disk is nearly full', () => {
    const { cluster, append, raise } = grown();
    for (let i = 0; i < 4; i += 1) append(12);
    raise(40);
    expect(cluster.reclaimed).toEqual([]);
    cluster.inject(NODE, { kind: 'shortage', isShort: true });
    cluster.advance(1_000);
    expect(cluster.reclaimed.map(({ gte }) => gte[0])).toEqual([KIND.page]);
  });

  test('compacts and scrubs only the stored pages of a segment that has lost its highest page', () => {
    const { cluster, volume, append, raise } = grown({}, 2_621_440);
    const segment = () => cluster.core(NODE)!.segments.knownOf(volume.volume)[0]!;
    append(12);
    const { progress } = segment().keys;
    cluster.restart(NODE, { suspectRanges: [{ gte: progress, lt: after(progress) }] });
    cluster.advance(3_000);
    for (let i = 0; i < 4; i += 1) append(12);
    cluster.restart(NODE);
    cluster.advance(3_000);
    expect(segment().storedPages.highest).toBe(LAST_PAGE);
    raise(40);
    cluster.inject(NODE, { kind: 'shortage', isShort: true });
    const scrub = (start: boolean) =>
      cluster.ask(NODE, 'scrub', { clusterId: TEST_CLUSTER, start, onlyVolume: '' });
    scrub(true);
    cluster.advance(3_000);
    expect(cluster.reclaimed).toHaveLength(1);
    expect(scrub(false)).toMatchObject({ running: false, checkedPages: 4, totalPages: 4, findings: [] });
  });

  test('deletes nothing before the GC horizon is in the journal', () => {
    const { cluster, append, raise, pageLsns } = grown();
    for (let i = 0; i < 10; i += 1) append(12);
    const before = pageLsns().length;
    cluster.stalledDisks.add(NODE);
    raise(100);
    expect(pageLsns()).toHaveLength(before);
  });

  test('keeps the log that a peer may still need', () => {
    const { cluster, append, raise, chunkLsns, pageLsns } = grown();
    const slow = TEST_NODES[5]?.nodeId as NodeId;
    append(12);
    cluster.crash(slow);
    const others = cluster.nodeIds.filter((node) => node !== slow);
    for (let i = 0; i < 6; i += 1) append(12, others);
    const before = pageLsns().length;
    raise(70);
    expect(pageLsns().length).toBeLessThan(before);
    expect(chunkLsns()).toContain(24);
    cluster.restart(slow);
    cluster.pump();
    cluster.advance(8_000);
    expect(cluster.core(slow)?.segments.get('vol00000' as never, 0 as never)?.scl).toBe(84);
    expect(chunkLsns()).not.toContain(24);
  });

  test('a read fails with GONE if the GC horizon passes it while it runs', () => {
    const cluster = new StorageCluster({
      limits: LIMITS,
      nodes: TEST_NODES.slice(0, 1),
      chance: () => 0.999,
    });
    const volume = new TestVolume('vol00000', { pgPages: 4 });
    cluster.ask(NODE, 'install', volume.install());
    cluster.ask(NODE, 'append', volume.append(volume.writeMany(12, 4)));
    cluster.ask(NODE, 'append', volume.append([], { vdl: 12 as Lsn }));
    cluster.advance(500);
    let response: string | null = null;
    cluster.send(NODE, 'readPages', volume.readPages([1], { lsn: 6 as Lsn }), (reply) => {
      response = reply.refusal?.code ?? 'served';
    });
    cluster.runOne();
    cluster.send(NODE, 'install', volume.install(0, volume.retention(10)), () => {});
    expect(response).toBeNull();
    // The newest task runs first, so the GC horizon rises before the store responds.
    cluster.pump();
    expect(response).toBe('GONE');
  });
});
