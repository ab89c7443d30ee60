/**
 * A dropped volume accepts no more writes. Its data stays while clones need it, and is deleted with the last
 * pin.
 */
import { describe, expect, test } from 'vitest';
import type { Lsn, NodeId, PgIndex, RunId } from '../../../../../src/log/lsn.ts';
import { encodeRetention } from '../../../../../src/register/codec.ts';
import type { HeartbeatVolume } from '../../../../../src/messages/heartbeats.ts';
import type { RetentionValue } from '../../../../../src/register/values.ts';
import { KIND, parseKey, parsePageKey } from '../../../../../storage-node/core/api/keys.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';
import { TestVolume } from '../../../../support/storage/storage-volume.ts';

const A = 'az1-a' as NodeId;
const PG = 0 as PgIndex;
const MAX_LSN = Number.MAX_SAFE_INTEGER as Lsn;
const LIMITS = { roundRecords: 8, roundAgeMs: 100, chainRecords: 4, gossipQuietIntervalMs: 100 };

function setUp() {
  const cluster = new StorageCluster({ limits: LIMITS });
  const volume = new TestVolume('vol00000', { pgPages: 8 });
  const everywhere = (of: TestVolume) => {
    for (const { nodeId } of TEST_NODES) cluster.ask(nodeId, 'install', of.install());
    const records = of.writeMany(40, 6);
    for (const { nodeId } of TEST_NODES)
      cluster.ask(nodeId, 'append', of.append(records, { vdl: of.lastLsn }));
    cluster.advance(1_000);
  };
  everywhere(volume);
  const dropped = (pins: RetentionValue['pins'] = []): RetentionValue => ({
    ...volume.retention(MAX_LSN, pins),
    dropped: true,
  });
  const notify = (node: NodeId, value: RetentionValue) =>
    cluster.ask(node, 'reportRetention', {
      clusterId: TEST_CLUSTER,
      volume: volume.volume,
      retention: encodeRetention(value),
    });
  const heartbeat = (node: NodeId, news: Partial<HeartbeatVolume> = {}) =>
    cluster.ask(node, 'heartbeat', {
      clusterId: TEST_CLUSTER,
      computeId: 'c',
      computeUrl: 'http://c',
      sequence: 1,
      volumes: [
        {
          volume: volume.volume,
          epoch: volume.epoch,
          release: false,
          pgs: [],
          retention: new Uint8Array(0),
          keep: false,
          ...news,
        },
      ],
    }).grants[0]?.refusal?.code;
  const codes = (node: NodeId) => [
    cluster.ask(node, 'append', volume.append([], { vdl: volume.lastLsn })).refusal?.code,
    cluster.ask(node, 'fence', volume.fence(0, { number: 9, writerId: 'w9' })).refusal?.code,
    cluster.ask(node, 'install', volume.install(0, null, { number: 9, writerId: 'w9' })).refusal?.code,
    heartbeat(node),
  ];
  return { cluster, volume, everywhere, dropped, notify, heartbeat, codes };
}

const ALL_DROPPED = ['VOLUME_DROPPED', 'VOLUME_DROPPED', 'VOLUME_DROPPED', 'VOLUME_DROPPED'];

describe('a dropped volume', () => {
  test('is deleted on a node that was notified, and accepts nothing from any sender, even after a restart', () => {
    const { cluster, volume, dropped, notify, codes } = setUp();
    expect(notify(A, dropped())).toEqual({ segments: 0, isUnleased: true, refusal: null });
    expect(codes(A)).toEqual(ALL_DROPPED);
    cluster.advance(1_000);
    expect([...cluster.disk(A).entries()]).toEqual([]);
    expect(cluster.ask(A, 'status', { clusterId: TEST_CLUSTER }).segments).toEqual([]);
    cluster.restart(A);
    cluster.advance(20_000);
    expect(codes(A)).toEqual(ALL_DROPPED);
    // The other nodes, which were not notified, do not bring it back. They learn of the drop from this node.
    for (const { nodeId } of TEST_NODES)
      expect(cluster.core(nodeId)?.segments.get(volume.volume, PG)).toBeNull();
  });

  test('stays readable for its clones, accepts no writes, and is deleted with its last pin', () => {
    const { cluster, volume, everywhere, dropped, notify, codes } = setUp();
    const at = { run: 0 as RunId, lsn: 21 as Lsn };
    const clone = new TestVolume('clone000', { pgPages: 8, cloneOf: { of: volume, ...at } });
    everywhere(clone);
    const pins = [{ name: 'clone:clone000', point: { volume: volume.volume, ...at } }];
    expect(notify(A, dropped(pins)).segments).toBe(1);
    cluster.advance(2_000);
    expect(codes(A)).toEqual(ALL_DROPPED);
    const read = () => {
      const reply = cluster.ask(A, 'readPages', clone.readPages([1, 2, 3, 4, 5, 6], { lsn: at.lsn }));
      expect(reply.refusal).toBeNull();
      for (const { page, data } of reply.pages) {
        const point = { volume: clone.volume, ...at };
        expect(Buffer.compare(data, clone.replay(point, page) ?? new Uint8Array(0))).toBe(0);
      }
    };
    read();
    // History that neither its clone nor any other reader can name is collected.
    const old = cluster.ask(A, 'readPages', volume.readPages([1], { lsn: 5 as Lsn }));
    expect(old.refusal?.code).toBe('GONE');
    cluster.restart(A);
    cluster.advance(1_000);
    expect(codes(A)).toEqual(ALL_DROPPED);
    read();
    // A value from before the drop arrives late.
    expect(notify(A, volume.retention(MAX_LSN)).segments).toBe(1);
    expect(codes(A)).toEqual(ALL_DROPPED);
    expect(notify(A, dropped()).segments).toBe(0);
    cluster.advance(1_000);
    const kept = [...cluster.disk(A).entries()].filter(([key]) => parseKey(key)?.volume === volume.volume);
    expect(kept).toEqual([]);
  });

  test('keeps only the pages that its clones need, and a scrub does not report the rest as damage', () => {
    const { cluster, volume, everywhere, dropped, notify } = setUp();
    const at = { run: 0 as RunId, lsn: 21 as Lsn };
    const clone = new TestVolume('clone000', { pgPages: 8, cloneOf: { of: volume, ...at } });
    everywhere(clone);
    const later = [7, 8, 1, 2].map((page) => volume.write(page, page, { image: true }));
    for (const { nodeId } of TEST_NODES) {
      cluster.ask(nodeId, 'append', volume.append(later, { vdl: volume.lastLsn }));
      notify(nodeId, dropped([{ name: 'clone:clone000', point: { volume: volume.volume, ...at } }]));
    }
    cluster.advance(12_000);
    const kept = [...cluster.disk(A).entries()]
      .filter(([key]) => key[0] === KIND.page && parseKey(key)?.volume === volume.volume)
      .map(([key]) => parsePageKey(key).lsn);
    expect(kept.filter((lsn) => lsn > at.lsn && lsn < volume.lastLsn)).toEqual([]);
    cluster.ask(A, 'scrub', { clusterId: TEST_CLUSTER, start: true, onlyVolume: '' });
    cluster.advance(5_000);
    expect(cluster.logs.filter(({ level }) => level !== 'info' && level !== 'debug')).toEqual([]);
    const { pages } = cluster.ask(A, 'readPages', clone.readPages([1, 2, 3, 4, 5, 6], { lsn: at.lsn }));
    expect(pages.map(({ data }) => Buffer.from(data))).toEqual(
      [1, 2, 3, 4, 5, 6].map((page) =>
        Buffer.from(clone.replay({ volume: clone.volume, ...at }, page) ?? []),
      ),
    );
  });

  test('deletes its whole log, and still serves its clones after a power failure', () => {
    const { cluster, volume, everywhere, dropped, notify } = setUp();
    const at = { run: 0 as RunId, lsn: 21 as Lsn };
    const clone = new TestVolume('clone000', { pgPages: 8, cloneOf: { of: volume, ...at } });
    everywhere(clone);
    const chunks = () =>
      [...cluster.disk(A).entries()].filter(
        ([key]) => key[0] === KIND.chunk && parseKey(key)?.volume === volume.volume,
      );
    expect(chunks()).not.toEqual([]);
    for (const { nodeId } of TEST_NODES)
      notify(nodeId, dropped([{ name: 'clone:clone000', point: { volume: volume.volume, ...at } }]));
    cluster.advance(30_000);
    expect(chunks()).toEqual([]);
    for (const { nodeId } of TEST_NODES) cluster.crash(nodeId);
    for (const { nodeId } of TEST_NODES) cluster.restart(nodeId);
    cluster.advance(5_000);
    const { pages } = cluster.ask(A, 'readPages', clone.readPages([1, 6], { lsn: at.lsn }));
    expect(pages.map(({ data }) => Buffer.from(data))).toEqual(
      [1, 6].map((page) => Buffer.from(clone.replay({ volume: clone.volume, ...at }, page) ?? [])),
    );
  });

  test('accepts an install only from a sender that knows of the drop, and still no writer', () => {
    const { cluster, volume, dropped, notify, codes } = setUp();
    const value = dropped([
      { name: 'clone:c', point: { volume: volume.volume, run: 0 as RunId, lsn: 21 as Lsn } },
    ]);
    notify(A, value);
    const install = (retention: RetentionValue) =>
      cluster.ask(A, 'install', { ...volume.install(), retention: encodeRetention(retention) }).refusal?.code;
    expect([install({ ...value, dropped: false }), install(dropped()), install(value)]).toEqual([
      'VOLUME_DROPPED',
      'VOLUME_DROPPED',
      undefined,
    ]);
    expect(codes(A)).toEqual(ALL_DROPPED);
  });

  test('keeps its pages on a node that does not yet know the run that a clone depends on', () => {
    const { cluster, volume, dropped, notify } = setUp();
    const others = cluster.nodeIds.filter((node) => node !== A);
    for (const node of others) cluster.cut(A, node);
    volume.takeOver('w2');
    const records = [volume.write(1, 1)];
    for (const node of others) {
      cluster.ask(node, 'install', volume.install());
      cluster.call(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
    }
    const point = { volume: volume.volume, run: volume.headRun, lsn: volume.lastLsn };
    notify(A, dropped([{ name: 'clone:clone000', point }]));
    cluster.advance(8_000);
    cluster.heal();
    cluster.advance(8_000);
    const { pages } = cluster.ask(A, 'readPages', volume.readPages([1, 2, 3], point));
    expect(pages.map(({ data }) => Buffer.from(data))).toEqual(
      [1, 2, 3].map((page) => Buffer.from(volume.replay(point, page) ?? [])),
    );
  });

  test('is learned from peers by a node that missed the notification or was restored from an older disk image', () => {
    const { cluster, volume, dropped, notify } = setUp();
    const before = cluster.disk(A).copy();
    cluster.crash(A);
    for (const { nodeId } of TEST_NODES) if (nodeId !== A) expect(notify(nodeId, dropped()).segments).toBe(0);
    const comesBack = () => {
      expect(cluster.core(A)?.segments.get(volume.volume, PG)).not.toBeNull();
      cluster.advance(10_000);
      expect(cluster.core(A)?.segments.get(volume.volume, PG)).toBeNull();
      expect(cluster.core(A)?.isIntact).toBe(true);
    };
    cluster.restart(A);
    comesBack();
    cluster.crash(A);
    cluster.putBack(A, before);
    comesBack();
  });

  test('is learned by a node that has only remnants of it because its hard state was damaged', () => {
    const { cluster, volume, dropped, notify } = setUp();
    const other = new TestVolume('gone0000', { pgPages: 8 });
    cluster.ask(A, 'fence', other.fence(0));
    for (const { nodeId } of TEST_NODES.slice(1)) {
      cluster.ask(nodeId, 'install', other.install());
      const retention = encodeRetention({ ...dropped(), volume: other.volume });
      cluster.ask(nodeId, 'reportRetention', { clusterId: TEST_CLUSTER, volume: other.volume, retention });
    }
    notify(A, volume.retention(0));
    cluster.restart(A, { loseDurableEntries: 1 });
    cluster.pump();
    expect(cluster.core(A)?.segments.get(other.volume, PG)).toMatchObject({
      manifest: null,
      isQuarantined: true,
    });
    cluster.advance(60_000);
    expect(cluster.core(A)?.segments.get(other.volume, PG)).toBeNull();
    expect(cluster.core(A)?.isIntact).toBe(true);
  });

  test('is not dropped by a value that belongs to another volume', () => {
    const { cluster, volume, dropped, notify } = setUp();
    expect(notify(A, { ...dropped(), volume: 'other000' as typeof volume.volume }).refusal?.code).toBe(
      'BAD_REQUEST',
    );
    expect(cluster.core(A)?.segments.get(volume.volume, PG)).not.toBeNull();
  });
});

/** A clone of such a point in time needs this for a PG that has no record near it. */
describe('the durable LSN of an idle part of a volume', () => {
  const BEYOND = 90 as Lsn;

  function afterPowerCut(reported: (setup: ReturnType<typeof setUp>) => void): Lsn[] {
    const setup = setUp();
    const { cluster, volume, heartbeat } = setup;
    const pgs = [{ pg: PG, vdl: BEYOND, tail: volume.lastLsn }];
    for (const { nodeId } of TEST_NODES) expect(heartbeat(nodeId, { pgs })).toBeUndefined();
    reported(setup);
    for (const { nodeId } of TEST_NODES) cluster.crash(nodeId);
    for (const { nodeId } of TEST_NODES) cluster.restart(nodeId);
    cluster.advance(5_000);
    return TEST_NODES.map(
      ({ nodeId }) => cluster.core(nodeId)?.segments.known(volume.volume, PG)?.vdl as Lsn,
    );
  }

  test('survives a power cut of all nodes if a heartbeat requested that', () => {
    const vdls = afterPowerCut(({ heartbeat }) => {
      for (const { nodeId } of TEST_NODES) heartbeat(nodeId, { keep: true });
    });
    expect(new Set(vdls)).toEqual(new Set([BEYOND]));
  });

  test('is persisted when the volume is dropped, because no writer would report it again', () => {
    const vdls = afterPowerCut(({ volume, notify, dropped }) => {
      const point = { volume: volume.volume, run: 0 as RunId, lsn: BEYOND };
      for (const { nodeId } of TEST_NODES) notify(nodeId, dropped([{ name: 'clone:clone000', point }]));
    });
    expect(new Set(vdls)).toEqual(new Set([BEYOND]));
  });
});
