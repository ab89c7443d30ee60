/**
 * Tests segments that start with a bulk load: which are complete after it, and which copy from their peers.
 */
import { describe, expect, test } from 'vitest';
import { nodeCrc32 } from '../../../../../src/adapters/crc32.ts';
import { PAGE_SIZE_BYTES } from '../../../../../src/base/limits.ts';
import type { Epoch } from '../../../../../src/log/epoch.ts';
import {
  type Lsn,
  NO_LSN,
  type NodeId,
  type PageNumber,
  type PgIndex,
  type RunId,
  type VolumeId,
} from '../../../../../src/log/lsn.ts';
import { blockOf, digestWithRow, PageRows, rowSeed, rowsOfBlock } from '../../../../../src/log/page-rows.ts';
import { encodeRetention } from '../../../../../src/register/codec.ts';
import { encodeManifest } from '../../../../../src/register/manifest-codec.ts';
import { BULK_LOADED_CONFIG_VERSION, BULK_LOADED_LSN } from '../../../../../src/register/bulk-loaded.ts';
import {
  bulkLoadedManifest,
  bulkLoadedRetention,
} from '../../../../../compute-node/bulk-load/first-values.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../../../support/storage/storage-cluster.ts';

const VOLUME = 'filled000000001' as VolumeId;
const PG = 0 as PgIndex;
const EPOCH: Epoch = { number: 1, writerId: 'filler' };
const LATER: Epoch = { number: 2, writerId: 'writer' };
const PAGES = 40;
const SIX = TEST_NODES.map(({ nodeId }) => nodeId);
const [LATE, AWAY] = SIX.slice(4) as [NodeId, NodeId];
const of = { clusterId: TEST_CLUSTER, volume: VOLUME, pg: PG, epoch: EPOCH };
const manifest = encodeManifest(
  bulkLoadedManifest({
    volume: VOLUME,
    epoch: EPOCH,
    pgPages: 100,
    members: [SIX],
    committedAtMicros: 77,
    madeAtMicros: 1_000_000,
  }),
);
const retention = encodeRetention(bulkLoadedRetention(VOLUME, 60_000));

function pageBytes(first: number, count: number): Uint8Array {
  const bytes = new Uint8Array(count * PAGE_SIZE_BYTES);
  for (let i = 0; i < count; i += 1)
    bytes.fill((first + i) % 251, i * PAGE_SIZE_BYTES, (i + 1) * PAGE_SIZE_BYTES);
  return bytes;
}

function blockOfPages(first: number, count: number): Uint8Array {
  const table = PageRows.allocate(count);
  for (let i = 0; i < count; i += 1)
    table.put(i, (first + i) as PageNumber, BULK_LOADED_LSN, true, NO_LSN, PAGE_SIZE_BYTES);
  const { bytes, rows } = blockOf(table, (i) => pageBytes(first + i, 1));
  for (let i = 0; i < count; i += 1) rows.addChecksum(i, bytes, rowSeed(VOLUME, PG), nodeCrc32);
  return bytes;
}

const expectedDigest = Array.from({ length: PAGES }, (_, i) => i + 1).reduce(
  (digest, page) => digestWithRow(digest, rowsOfBlock(blockOfPages(page, 1)).checksumAt(0)),
  0,
);

function setUp() {
  const cluster = new StorageCluster({ limits: { gossipIntervalMs: 50, gossipQuietIntervalMs: 100 } });
  const send = (node: NodeId, firstPage: number, count: number) => {
    const pages = {
      ...of,

      rows: blockOfPages(firstPage, count),
    };
    return cluster.ask(node, 'loadPages', pages).refusal;
  };
  const check = (node: NodeId) =>
    cluster.ask(node, 'checkBulkLoad', { ...of, committedAtMicros: 77, firstPage: 1, lastPage: PAGES });
  const fill = (nodes: readonly NodeId[]) => {
    for (const node of nodes) {
      expect(cluster.ask(node, 'beginBulkLoad', of).refusal).toBe(null);
      expect(send(node, 26, 15)).toBe(null);
      expect(send(node, 1, 25)).toBe(null);
      expect(check(node)).toEqual({ digest: expectedDigest, refusal: null });
    }
  };
  const install = (node: NodeId) => cluster.ask(node, 'install', { ...of, manifest, retention });
  const fence = (node: NodeId) =>
    cluster.ask(node, 'fence', { ...of, epoch: LATER, configVersion: BULK_LOADED_CONFIG_VERSION });
  const read = (node: NodeId) => {
    const point = { run: 1 as RunId, lsn: BULK_LOADED_LSN, requiredScl: BULK_LOADED_LSN };
    const pages = Array.from({ length: PAGES }, (_, i) => (i + 1) as PageNumber);
    const reply = cluster.ask(node, 'readPages', { ...of, ...point, requestId: 1, pages });
    if (reply.refusal !== null) return reply.refusal.code;
    for (const { page, lsn, data } of reply.pages) {
      expect(lsn).toBe(BULK_LOADED_LSN);
      expect(Buffer.compare(data, pageBytes(page, 1))).toBe(0);
    }
    return 'right';
  };
  return { cluster, send, check, fill, install, fence, read };
}

describe('a bulk-loaded segment', () => {
  test('is complete once its volume is installed, even after a restart, and a node that missed the load copies it', () => {
    const { cluster, fill, install, fence, read } = setUp();
    const four = SIX.slice(0, 4);
    // The node belongs to the cluster, and was down.
    cluster.ask(AWAY, 'fence', { ...of, volume: 'another00000001' as VolumeId, configVersion: 1 });
    fill(four);
    for (const node of four) {
      expect(read(node)).toBe('BEHIND');
      expect(install(node)).toMatchObject({ refusal: null, hydrated: true, scl: BULK_LOADED_LSN });
      expect(read(node)).toBe('right');
    }
    for (const node of four) cluster.restart(node);
    cluster.advance(500);
    expect(read(four[0] as NodeId)).toBe('right');
    expect(fence(four[0] as NodeId)).toMatchObject({
      intact: true,
      scl: BULK_LOADED_LSN,
      vdl: BULK_LOADED_LSN,
    });
    expect(fence(LATE)).toMatchObject({ promised: true, intact: false, scl: 0 });
    // One node got a request from a writer, and the other learns of the volume from its peers.
    cluster.advance(20_000);
    expect(read(AWAY)).toBe('right');
  });

  test('takes more pages after an early check, which does not make it complete', () => {
    const { cluster, send, install } = setUp();
    const early = { ...of, committedAtMicros: 0, firstPage: 1, lastPage: PAGES, isEarly: true };
    cluster.ask(LATE, 'beginBulkLoad', of);
    send(LATE, 1, 25);
    expect(cluster.ask(LATE, 'checkBulkLoad', early).digest).not.toBe(expectedDigest);
    expect(send(LATE, 26, 15)).toBe(null);
    expect(cluster.ask(LATE, 'checkBulkLoad', early)).toEqual({ digest: expectedDigest, refusal: null });
    expect(install(LATE).hydrated).toBe(false);
  });

  test('knows when what it shows was committed', () => {
    const { cluster, fill, install } = setUp();
    fill(SIX);
    for (const node of SIX) install(node);
    const bounds = {
      throughLsn: BULK_LOADED_LSN,
      throughMicros: 1_000,
      requiredScl: BULK_LOADED_LSN,
      fromLsn: BULK_LOADED_LSN,
    };
    const found = cluster.ask(SIX[0] as NodeId, 'findCommit', { ...of, ...bounds, run: 0 as RunId });
    expect(found).toEqual({ lsn: BULK_LOADED_LSN, commitTimeMicros: 77, refusal: null });
  });

  test('accepts only pages, and only until it is checked', () => {
    const { cluster, send, check } = setUp();
    const [node] = SIX as [NodeId];
    expect(send(node, 1, 5)?.code).toBe('NO_SEGMENT');
    cluster.ask(node, 'beginBulkLoad', of);
    expect(cluster.ask(node, 'beginBulkLoad', of).refusal?.code).toBe('BAD_REQUEST');
    expect(send(node, 1, 5)).toBe(null);
    expect(send(node, 0, 5)?.code).toBe('BAD_REQUEST');
    expect(send(node, 8, 0)?.code).toBe('CORRUPT');
    expect(check(node).refusal).toBe(null);
    expect(send(node, 6, 5)?.code).toBe('BAD_REQUEST');
  });

  test('is not complete when its node was restarted in the middle, or before the install', () => {
    const { cluster, fill, send, install, fence } = setUp();
    const [middle, end] = SIX as [NodeId, NodeId];
    cluster.ask(middle, 'beginBulkLoad', of);
    expect(send(middle, 1, 25)).toBe(null);
    cluster.restart(middle);
    cluster.advance(500);
    expect(send(middle, 26, 15)?.code).toBe('NO_SEGMENT');
    fill([end]);
    cluster.restart(end);
    cluster.advance(500);
    for (const node of [middle, end]) {
      expect(install(node)).toMatchObject({ refusal: null, hydrated: false });
      expect(fence(node)).toMatchObject({ intact: false });
    }
  });

  test('is not complete without the check', () => {
    const { cluster, send, install } = setUp();
    const [node] = SIX as [NodeId];
    cluster.ask(node, 'beginBulkLoad', of);
    expect(send(node, 1, PAGES)).toBe(null);
    expect(install(node)).toMatchObject({ refusal: null, hydrated: false });
  });

  test('is not made complete by an earlier takeover of the volume', () => {
    const { cluster, fill, install, fence } = setUp();
    const [fenced, taken] = SIX as [NodeId, NodeId];
    fill([fenced, taken]);
    expect(fence(fenced)).toMatchObject({ promised: true, intact: false });
    expect(install(fenced).refusal?.code).toBe('STALE_EPOCH');
    const reply = cluster.ask(taken, 'install', { ...of, epoch: LATER, manifest, retention });
    expect(reply).toMatchObject({ refusal: null, hydrated: false });
  });

  test('copies what a disk has changed since it was written', () => {
    const { cluster, fill, check } = setUp();
    const [node] = SIX as [NodeId];
    fill([node]);
    const segment = cluster.core(node)?.segments.get(VOLUME, PG);
    const key = segment?.keys.image(7 as PageNumber, BULK_LOADED_LSN) as Uint8Array;
    cluster.disk(node).write([{ type: 'del', key }]);
    expect(check(node).digest).not.toBe(expectedDigest);
    cluster.disk(node).write([{ type: 'put', key, value: new Uint8Array(100) }]);
    expect(check(node).refusal?.code).toBe('CORRUPT');
  });

  test('is deleted with a volume that never had its name', () => {
    const { cluster, fill, send } = setUp();
    const [node] = SIX as [NodeId];
    fill([node]);
    const dropped = encodeRetention({
      ...bulkLoadedRetention(VOLUME, 0),
      floor: Number.MAX_SAFE_INTEGER as Lsn,
      dropped: true,
    });
    const reported = { clusterId: TEST_CLUSTER, volume: VOLUME, retention: dropped };
    expect(cluster.ask(node, 'reportRetention', reported)).toMatchObject({ segments: 0 });
    cluster.advance(2_000);
    const all = { gte: new Uint8Array([0]), lt: new Uint8Array([255]) };
    expect(cluster.disk(node).query([all])[0]).toHaveLength(0);
    expect(send(node, PAGES + 1, 1)?.code).toBe('VOLUME_DROPPED');
    expect(cluster.ask(node, 'beginBulkLoad', of).refusal?.code).toBe('VOLUME_DROPPED');
  });
});
