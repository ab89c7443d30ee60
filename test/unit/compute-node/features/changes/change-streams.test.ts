/** Which streams a compute node opens and ends, over six storage cores and a decoder that prints nothing. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import {
  ChangeStreams,
  type ChangeStreamsContext,
} from '../../../../../compute-node/features/changes/change-streams.ts';
import type { ToDecoder } from '../../../../../compute-node/features/changes/decoder/messages.ts';
import {
  type DecoderThread,
  DecoderThreads,
} from '../../../../../compute-node/features/changes/decoder-threads.ts';
import { formatCursor } from '../../../../../compute-node/features/changes/format/cursor.ts';
import { ROUTE_TABLE } from '../../../../../compute-node/main/route-table.ts';
import type { ComputeNode } from '../../../../../compute-node/node.ts';
import { ANONYMOUS_CLIENT } from '../../../../../compute-node/server/access/caller.ts';
import { adminHandler } from '../../../../../compute-node/server/admin/handler.ts';
import { CommitReader } from '../../../../../compute-node/log/read/io/commit-reader.ts';
import { nodeClock } from '../../../../../src/adapters/clock.ts';
import { nodeTimers } from '../../../../../src/adapters/timers.ts';
import { TidemarkError } from '../../../../../src/base/errors.ts';
import type { Lsn } from '../../../../../src/log/lsn.ts';
import { encodeRetention } from '../../../../../src/register/codec.ts';
import type { PointInTime } from '../../../../../src/timeline/point-in-time.ts';
import { StorageCluster, TEST_CLUSTER } from '../../../../support/storage/storage-cluster.ts';
import { TEST_LAL, TestVolume } from '../../../../support/storage/storage-volume.ts';
import { memoryBlocks } from '../../../../support/compute/memory-blocks.ts';

let streams: ChangeStreams;
let floor: number;
let dropped: boolean;
/** The cursor at which each decoder was started. */
let starts: string[];

/** The volume's commits end at LSNs 2, 4, 6 and 8, and the timestamp of each is ten times its LSN. */
beforeEach(() => {
  const cluster = new StorageCluster();
  const volume = new TestVolume('vol00000');
  const records = Array.from({ length: 8 }, (_, index) => volume.write(1, index, { isCpl: index % 2 === 1 }));
  for (const node of cluster.nodeIds) {
    cluster.call(node, 'install', volume.install());
    cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn }));
  }
  floor = 0;
  dropped = false;
  starts = [];
  const resolve = async (name: string, at: PointInTime | null) => {
    const lsn = at?.kind === 'lsn' ? at.lsn : volume.lastLsn;
    return {
      name,
      point: { volume: volume.volume, run: volume.headRun, lsn },
      committedAtMicros: 10 * lsn,
      manifest: volume.manifest(),
      retention: volume.retention(floor),
      requiredScls: [lsn],
    };
  };
  vi.spyOn(DecoderThreads.prototype, 'take').mockImplementation(() => {
    let cursor: unknown;
    const request = async (message: ToDecoder) => {
      if (message.kind === 'start') {
        cursor = message.cursor;
        starts.push(formatCursor(message.cursor));
      }
      return { bytes: new Uint8Array(0), cursor, isInCommit: false, hasMore: false, problem: null };
    };
    return { request, end: async () => {} } as unknown as DecoderThread;
  });
  const ask = cluster.ask.bind(cluster);
  const clientOf = (node: (typeof cluster.nodeIds)[number]) => ({
    call: async (method: never, request: never) => ask(node, method, request),
  });
  streams = new ChangeStreams({
    timelines: { resolve, resolveKept: resolve },
    directory: {
      records: { read: async () => ({ volume: volume.volume, registerMembers: [] }) },
      registers: {
        readVolume: async () => ({
          content: { value: encodeRetention({ ...volume.retention(floor), dropped }) },
        }),
      },
      cluster: { clusterId: TEST_CLUSTER, constants: { lal: TEST_LAL } },
    },
    clients: new Map(cluster.nodeIds.map((node) => [node, clientOf(node)])),
    volumes: { keepOpen: async () => {} },
    links: { joinRead: () => () => {} },
    clock: nodeClock,
    timers: nodeTimers,
    workerUrl: new URL('file:///thread-main.js'),
  } as unknown as ChangeStreamsContext);
});

afterEach(async () => {
  await streams.close();
  vi.restoreAllMocks();
});

test('a stream starts now, at a point in time or at a cursor, and a cursor never repeats its snapshot', async () => {
  await streams.open('main');
  await streams.open('main', { from: 'lsn:4', snapshot: true });
  await streams.open('main', { from: 'vol00000.6.60', snapshot: true });
  await streams.open('main', { from: 'vol00000.6.60.s2-1' });
  expect(starts).toEqual(['vol00000.8.80', 'vol00000.4.40.s', 'vol00000.6.60', 'vol00000.6.60.s2-1']);
});

test.each([
  ['of another volume', 'vol00001.6.60', 'VOLUME_DROPPED'],
  ['with another timestamp', 'vol00000.6.61', 'CUT'],
  ['inside a commit', 'vol00000.7.60', 'CUT'],
  ['above the durable end', 'vol00000.10.100', 'CUT'],
  ['below the GC horizon', 'vol00000.2.20', 'GONE'],
  ['that is damaged', 'vol00000.6.60x', 'BAD_REQUEST'],
])('a cursor %s is refused, even if a snapshot is allowed', async (_, from, code) => {
  floor = 4;
  await expect(streams.open('main', { from, snapshot: true })).rejects.toMatchObject({ code });
  expect(starts).toEqual([]);
});

test('a stream whose history a drop has just discarded reports the drop', async () => {
  const stream = await streams.open('main', { from: 'lsn:2', to: null });
  [floor, dropped] = [8, true];
  vi.spyOn(CommitReader.prototype, 'next').mockRejectedValue(
    new TidemarkError('GONE', 'history is not kept'),
  );
  const read = async (): Promise<void> => {
    for await (const _ of stream);
  };
  await expect(read()).rejects.toMatchObject({ code: 'VOLUME_DROPPED' });
  await expect(streams.open('main', { from: 'vol00000.2.20' })).rejects.toMatchObject({
    code: 'VOLUME_DROPPED',
  });
});

test('a node serves 16 live streams, and searches of the log do not count', async () => {
  const [first] = await Promise.all(Array.from({ length: 16 }, () => streams.open('main')));
  await expect(streams.open('main')).rejects.toMatchObject({ code: 'OVERLOADED' });
  await streams.open('main', { from: 'lsn:2', to: { kind: 'lsn', lsn: 6 as Lsn } });
  await first?.close();
  await streams.open('main');
  expect(starts).toHaveLength(18);
});

test('one token gets at most half of the streams, and the volume with the most loses one to another', async () => {
  const open = (subject: string) => streams.open('main', { subject });
  for (let i = 0; i < 16; i += 1) await open('a');
  await expect(open('a')).rejects.toThrow('16 change streams for this token');
  for (let i = 0; i < 16; i += 1) await open('b');
  await expect(open('c')).rejects.toThrow('32 change streams');
  await streams.open('other', { subject: 'c' });
  await expect(open('b')).rejects.toThrow('32 change streams');
});

test('the route ends a stream with an error line when its token expires', async () => {
  const identity = { computeId: 'c1', version: '0', url: '', uptimeMs: 0 };
  const admin = adminHandler(
    ROUTE_TABLE,
    {
      features: { changes: streams },
      clock: { nowMs: () => Date.now() },
      blocks: memoryBlocks(),
    } as ComputeNode,
    identity,
  );
  const server = createServer((request, response) => {
    admin(request, response, null, { ...ANONYMOUS_CLIENT, expiresAtMs: Date.now() + 20 }).catch(() =>
      response.end(),
    );
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close().closeAllConnections());
  const { port } = server.address() as AddressInfo;
  const text = await (await fetch(`http://127.0.0.1:${port}/-/volumes/main/changes`)).text();
  expect(JSON.parse(text.trim().split('\n').at(-1) ?? '')).toMatchObject({
    kind: 'error',
    error: { code: 'UNAUTHORIZED' },
  });
});
