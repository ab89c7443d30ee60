/**
 * An image of a small storage node that was stopped while busy: its real files (journal, hard state, extents, and
 * LevelDB with tables and a write-ahead log), the disks of its five peers at that time, and a record of
 * everything that it had acknowledged.
 *
 * The node's core runs in an in-memory cluster, and its disk writes are also applied to the real journal and
 * store. The files are copied while open, as a SIGKILL would leave them.
 */
import { cp, mkdir, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { KIB } from '../../../src/base/limits.ts';
import type { KvOp } from '../../../src/env/env.ts';
import type { Epoch } from '../../../src/log/epoch.ts';
import { type Lsn, type NodeId, type PgIndex, type RunId, toLsn } from '../../../src/log/lsn.ts';
import type { ReadPoint } from '../../../src/log/run.ts';
import { encodeCluster } from '../../../src/register/codec.ts';
import { openDataDirectory } from '../../../storage-node/adapters/data-directory.ts';
import { FileExtentDisk } from '../../../storage-node/adapters/extents/extent-disk.ts';
import { ExtentStore } from '../../../storage-node/adapters/extents/extent-store.ts';
import { Journal } from '../../../storage-node/adapters/journal.ts';
import { FileJournalDisk } from '../../../storage-node/adapters/journal-disk.ts';
import { LevelStore } from '../../../storage-node/adapters/level-store.ts';
import type { CoreEffect, DurableOp } from '../../../storage-node/core/api/effects.ts';
import { parseKey } from '../../../storage-node/core/api/keys.ts';
import type { CoreLimits } from '../../../storage-node/core/api/limits.ts';
import { readMarker, writeMarker } from '../../../storage-node/driver/journal-marker.ts';
import { StoreWriter } from '../../../storage-node/driver/store-writer.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { StorageCluster, TEST_CLUSTER, TEST_NODES } from '../../support/storage/storage-cluster.ts';
import type { TestDisk } from '../../support/storage/storage-disk.ts';
import { TestVolume } from '../../support/storage/storage-volume.ts';

export const NODE = 'az1-a' as NodeId;
export const PAGES_PER_PG = 6;
export const PG_COUNT = 2;
export const LIMITS: Partial<CoreLimits> = {
  roundRecords: 10,
  roundAgeMs: 100,
  chainRecords: 4,
  keptImageDeltaBytes: 200,
  collectIntervalMs: 200,
  bulkRecords: 1,
  mapRecords: 1,
};
const RING_BYTES = 96 * KIB;
/** The number of persists that share a journal entry. */
const PERSISTS_PER_ENTRY = 5;

type DiskEffect = Extract<CoreEffect, { kind: 'persist' | 'write' }>;

/** What one segment had acknowledged. */
export interface SegmentTruth {
  readonly pg: PgIndex;
  readonly scl: Lsn;
  readonly promised: Epoch;
}

export interface NodeImage {
  readonly directory: string;
  /** The files, with paths relative to the directory. */
  readonly files: readonly { readonly path: string; readonly sizeBytes: number }[];
  readonly peers: ReadonlyMap<NodeId, TestDisk>;
  readonly volume: TestVolume;
  /** The read points that the node must serve correctly. */
  readonly points: readonly ReadPoint[];
  /** The one of those that is below the GC horizon. */
  readonly pinned: ReadPoint;
  readonly segments: readonly SegmentTruth[];
  /** The ballot that was promised and accepted for each key. */
  readonly registers: ReadonlyMap<string, Epoch>;
}

/** Once appends have stopped, a hard-state file is replaced at most twice. */
const COPY_ATTEMPTS = 4;

export function withExtents(store: LevelStore, disk: FileExtentDisk): Promise<ExtentStore> {
  return ExtentStore.open({
    store,
    disk,
    crc32: nodeCrc32,
    random: new SeededRandom(1),
    limits: { extentBytes: 60 },
  });
}

export async function makeImage(root: string): Promise<NodeImage> {
  const effects: DiskEffect[] = [];
  const cluster = new StorageCluster({
    limits: LIMITS,
    onDisk: (nodeId, effect) => {
      if (nodeId === NODE) effects.push(effect);
    },
  });
  const volume = new TestVolume('vol00000', { pgPages: PAGES_PER_PG, pgCount: PG_COUNT });
  const { points, pinned, registers } = live(cluster, volume);
  const segments = [...(cluster.core(NODE)?.segments.all() ?? [])].map(({ pg, scl, promised }) => ({
    pg,
    scl,
    promised,
  }));
  const peers = new Map(
    cluster.nodeIds
      .filter((nodeId) => nodeId !== NODE)
      .map((nodeId) => [nodeId, cluster.disk(nodeId).copy()]),
  );
  const directory = join(root, 'image');
  await writeFiles(join(root, 'live'), directory, effects);
  return { directory, files: await filesOf(directory), peers, volume, points, pinned, segments, registers };
}

/**
 * Builds a varied history: rounds, images, a takeover, a raised GC horizon with a pin, garbage collection,
 * registers, and some records that are not in page form yet.
 */
function live(cluster: StorageCluster, volume: TestVolume) {
  const everywhere = (what: (node: NodeId) => void): void => cluster.nodeIds.forEach(what);
  const registers = new Map<string, Epoch>();
  const accept = (key: string, ballot: Epoch, value: Uint8Array, clusterId = TEST_CLUSTER): void => {
    everywhere((node) => cluster.ask(node, 'registerAccept', { clusterId, key, ballot, version: 1, value }));
    registers.set(key, ballot);
  };
  const install = (retention = volume.retention(0)): void => {
    for (let pg = 0; pg < PG_COUNT; pg += 1) {
      everywhere((node) => cluster.send(node, 'install', volume.install(pg, retention), () => undefined));
    }
    cluster.advance(700);
  };
  const append = (count: number): void => {
    const byPg = new Map<PgIndex, ReturnType<TestVolume['write']>[]>();
    for (let i = 0; i < count; i += 1) {
      const lsn = volume.lastLsn + 1;
      const made = volume.write(1 + ((lsn * 7 + Math.floor(lsn / 5)) % (PAGES_PER_PG * PG_COUNT)), lsn * 3);
      byPg.set(made.pg, [...(byPg.get(made.pg) ?? []), made]);
    }
    for (const [pg, records] of byPg) {
      everywhere((node) => cluster.ask(node, 'append', volume.append(records, { vdl: volume.lastLsn, pg })));
    }
  };
  accept('cluster', { number: 1, writerId: 'p' }, clusterValue(), '');
  accept('name/main', { number: 2, writerId: 'p' }, Uint8Array.of(1, 2, 3));
  install();
  for (let i = 0; i < 8; i += 1) {
    append(10);
    cluster.advance(150);
  }
  const pinned: ReadPoint = { volume: volume.volume, run: volume.headRun, lsn: toLsn(33) };
  const closedAt = volume.lastLsn;
  volume.takeOver('w2');
  for (let pg = 0; pg < PG_COUNT; pg += 1) everywhere((node) => cluster.ask(node, 'fence', volume.fence(pg)));
  const floor = toLsn(60);
  install(volume.retention(floor, [{ name: 'p', point: pinned }]));
  accept(`manifest/${volume.volume}`, volume.epoch, Uint8Array.of(9, 9));
  for (let i = 0; i < 6; i += 1) {
    append(10);
    cluster.advance(250);
  }
  append(7);
  append(4);
  const at = (run: number, lsn: Lsn): ReadPoint => ({ volume: volume.volume, run: run as RunId, lsn });
  const middle = toLsn(volume.lastLsn - 30);
  const points = [at(0, floor), pinned, at(0, closedAt), at(1, middle), at(1, volume.lastLsn)];
  return { points, pinned, registers };
}

function clusterValue(): Uint8Array {
  return encodeCluster({
    format: 1,
    clusterId: TEST_CLUSTER,
    nodes: TEST_NODES,
    draining: [],
    constants: { lal: 1_000, leaseTermMs: 500, defaultPgPages: PAGES_PER_PG },
  });
}

/** Applies the effects to the real journal and store, and copies their files while they are open. */
async function writeFiles(live: string, copy: string, effects: readonly DiskEffect[]): Promise<void> {
  const { journalPath, storePath, extentsPath } = await openDataDirectory(live, NODE);
  const store = await LevelStore.open(storePath, { writeBufferBytes: 64 * KIB });
  const disk = await FileJournalDisk.open(journalPath, RING_BYTES);
  const failed = (error: Error): void => {
    throw error;
  };
  const extentDisk = new FileExtentDisk(extentsPath);
  const extents = await withExtents(store, extentDisk);
  const writer = new StoreWriter(extents, failed);
  /** The flushes and the final copy take turns. */
  let turn = Promise.resolve();
  const flushStore = (): Promise<void> => {
    turn = turn.then(() => writer.written()).then(() => store.flush());
    return turn;
  };
  let newest: readonly KvOp[] = [];
  const { journal } = await Journal.open({
    disk,
    crc32: nodeCrc32,
    timers: nodeTimers,
    flushStore,
    onEntry: (sequence) => writeMarker(writer, sequence),
    rememberedSequence: await readMarker(store),
    onFatal: failed,
  });
  journal.replayed();
  let waiting = 0;
  for (const effect of effects) {
    if (effect.kind === 'write') {
      writer.put(effect.ops);
      if (effect.isDurable) await flushStore();
      continue;
    }
    // A third of the chunks go to extents, and the others stay in LevelDB.
    for (const op of waiting % 3 === 0 ? homeOps(effect.ops) : []) {
      const parsed = parseKey(op.key);
      if (op.type === 'put' && parsed?.kind === 'chunk')
        await extents.write(parsed.volume, parsed.pg, op.value);
    }
    const ops = extents.withPointers(effect.ops);
    writer.put(homeOps(ops));
    newest = [...newest, ...homeOps(ops)].slice(-2);
    journal.append(ops, () => undefined);
    waiting += 1;
    if (waiting % PERSISTS_PER_ENTRY === 0) await journal.drain();
  }
  await journal.drain();
  turn = turn.then(async () => {
    // A late flush may have emptied the write-ahead log, so the newest chunks are written again.
    writer.put(newest);
    await writer.written();
    await copyOfRunning(live, copy);
  });
  await turn;
  await journal.close();
  await writer.written();
  await extentDisk.close();
  await store.close();
}

/**
 * The journal may still be replacing a hard-state file in the background, so its temporary name can disappear
 * between the listing and the copy. Nothing else is being written, so a retry is equivalent.
 */
async function copyOfRunning(live: string, copy: string): Promise<void> {
  for (let attempt = 1; ; attempt += 1) {
    await rm(copy, { recursive: true, force: true });
    await mkdir(copy, { recursive: true });
    try {
      await cp(live, copy, { recursive: true });
      return;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT' || attempt === COPY_ATTEMPTS) throw error;
    }
  }
}

function homeOps(ops: readonly DurableOp[]): readonly KvOp[] {
  return ops
    .filter((op) => op.kind === 'home')
    .map(({ key, value }) => (value === null ? { type: 'del', key } : { type: 'put', key, value }));
}

async function filesOf(directory: string): Promise<{ path: string; sizeBytes: number }[]> {
  const files: { path: string; sizeBytes: number }[] = [];
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    if (!entry.isFile()) continue;
    const path = join(entry.parentPath, entry.name).slice(directory.length + 1);
    files.push({ path, sizeBytes: (await stat(join(directory, path))).size });
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}
