/**
 * A storage node fills its own small disk (tmpfs). It refuses appends before anything fails, still serves
 * reads and fences, survives a restart, and accepts appends again once there is free space. The test needs
 * root, and prints a warning if it cannot mount.
 */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtemp, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, expect, it } from 'vitest';
import { nodeCrc32 } from '../../src/adapters/crc32.ts';
import { GrpcStorageNodeClient } from '../../src/adapters/grpc/client.ts';
import { readMasterKeys } from '../../src/adapters/encryption/key-source.ts';
import { silentLogger } from '../../src/adapters/logger.ts';
import { MIB } from '../../src/base/limits.ts';
import { HIGHEST_LEVEL } from '../../src/level/levels.ts';
import { encodeBoxcar, recordContext, checksumRecord } from '../../src/log/codec.ts';
import { type Lsn, NO_LSN, type PageNumber, type PgIndex, toLsn } from '../../src/log/lsn.ts';
import type { AppendRequest } from '../../src/messages/log.ts';
import { encodeRetention } from '../../src/register/codec.ts';
import { openDataDirectory, raiseFormat } from '../../storage-node/adapters/data-directory.ts';
import type { StorageNodeConfig } from '../../storage-node/config.ts';
import { type RunningStorageNode, startStorageNode } from '../../storage-node/start.ts';
import { StreamLog } from '../contract/transport/transport-suite.ts';
import { type BlankPeers, startBlankPeers, untilPeersResponded } from '../support/storage/blank-peers.ts';
import { TEST_CLUSTER, TEST_NODES } from '../support/storage/storage-cluster.ts';
import { TestVolume } from '../support/storage/storage-volume.ts';

const SELF = TEST_NODES[0]!;
const DISK_BYTES = 256 * MIB;
const PG = 0 as PgIndex;
const RECORDS_PER_APPEND = 32;
const run = promisify(execFile);

let mounted: string | null = null;
let peers: BlankPeers | null = null;
let node: RunningStorageNode | null = null;
const failures: Error[] = [];

afterEach(async () => {
  await node?.close();
  await peers?.close();
  node = null;
  peers = null;
  if (mounted === null) return;
  await run('umount', [mounted]);
  await rm(mounted, { recursive: true, force: true });
  mounted = null;
});

/** Mounts the small disk. Returns the reason if that is impossible, and otherwise null. */
async function mountSmallDisk(): Promise<string | null> {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-small-disk-'));
  try {
    await run('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES}`, 'tmpfs', directory]);
  } catch (error) {
    await rm(directory, { recursive: true });
    return (error as Error).message.trim();
  }
  mounted = directory;
  return null;
}

async function startNode(config: Partial<StorageNodeConfig> = {}): Promise<GrpcStorageNodeClient> {
  peers ??= await startBlankPeers(TEST_NODES, SELF.nodeId);
  node = await startStorageNode({
    nodeId: SELF.nodeId,
    az: SELF.az,
    listen: '127.0.0.1:0',
    dataDir: join(mounted as string, 'data'),
    nodes: peers.nodes,
    journalBytes: 8 * MIB,
    logger: silentLogger,
    onFatal: (error) => failures.push(error),
    ...config,
  });
  const client = new GrpcStorageNodeClient({ nodeId: SELF.nodeId, address: node.address });
  await untilPeersResponded(client);
  return client;
}

/** A load of incompressible page images. */
class Load {
  readonly volume: TestVolume;
  readonly pages = new Map<number, Uint8Array>();
  private lastLsn: Lsn = NO_LSN;
  scl: Lsn = NO_LSN;
  private pending: AppendRequest | null = null;

  constructor(name = 'vol00000') {
    this.volume = new TestVolume(name, { pgPages: 4_096 });
  }

  /**
   * Appends until an append is refused, and returns its code, or null after `most` appends. The next call
   * retries the refused append first.
   */
  async append(client: GrpcStorageNodeClient, most: number): Promise<string | null> {
    const log = new StreamLog<'append'>();
    const stream = client.openStream('append', log);
    await log.until(log.has('up'));
    try {
      for (let sent = 1; sent <= most; sent += 1) {
        this.pending ??= this.next();
        stream.send(this.pending);
        await log.until(() => log.replies.length === sent);
        const { refusal, scl } = log.replies[sent - 1]!;
        if (refusal !== null) return refusal.code;
        this.pending = null;
        this.scl = scl;
      }
      return null;
    } finally {
      stream.close();
    }
  }

  /**
   * Appends until refusals last for some seconds. The node first estimates conservatively what was written
   * between two readings of the disk.
   */
  async fill(client: GrpcStorageNodeClient): Promise<void> {
    for (let refusals = 0; refusals < 8; refusals += 1) {
      const before = this.scl;
      expect(await this.append(client, 2_000)).toBe('DISK_FULL');
      if (this.scl > before) refusals = 0;
      await new Promise((resolve) => setTimeout(resolve, 500));
    }
  }

  private next(): AppendRequest {
    const { volume } = this;
    const context = recordContext(volume.volume, PG, volume.epoch, nodeCrc32);
    const records = Array.from({ length: RECORDS_PER_APPEND }, () => {
      const lsn = toLsn(this.lastLsn + 1);
      const page = (1 + (lsn % 4_096)) as PageNumber;
      const body = new Uint8Array(randomBytes(4_096));
      const header = { page, lsn, prevLsn: this.lastLsn, isCpl: true, commitTimeMicros: lsn * 10 };
      this.lastLsn = lsn;
      this.pages.set(page, body);
      return checksumRecord({ ...header, kind: 'image', body }, context, nodeCrc32);
    });
    const boxcar = encodeBoxcar(
      { volume: volume.volume, pg: PG, birthEpoch: volume.epoch, records },
      nodeCrc32,
    );
    return { ...volume.append([], { vdl: this.scl }), tail: this.scl, boxcar };
  }
}

it('refuses appends before its disk is full, and serves everything else', async (test) => {
  const missing = await mountSmallDisk();
  test.skip(missing !== null, `NO SMALL DISKS ON THIS MACHINE: ${missing}`);
  let client = await startNode();
  const load = new Load();
  const { volume } = load;
  const call = { timeoutMs: 10_000 };
  expect((await client.call('fence', volume.fence(), call)).promised).toBe(true);
  expect((await client.call('install', volume.install(), call)).installed).toBe(true);
  await load.fill(client);
  expect(load.scl).toBeGreaterThan(1_000);

  const expectServed = async (): Promise<void> => {
    const { scl } = load;
    const log = new StreamLog<'readPages'>();
    const stream = client.openStream('readPages', log);
    await log.until(log.has('up'));
    const pages = [scl - 3, scl - 2, scl - 1].map((lsn) => 1 + (lsn % 4_096));
    stream.send({ ...volume.readPages(pages, { lsn: scl }), requiredScl: scl });
    await log.until(() => log.replies.length === 1);
    expect(log.replies[0]?.refusal).toBeNull();
    for (const { page, data } of log.replies[0]?.pages ?? [])
      expect(Buffer.compare(data, load.pages.get(page) ?? new Uint8Array(0))).toBe(0);
    stream.close();
    expect((await client.call('fence', volume.fence(), call)).scl).toBe(scl);
  };
  await expectServed();

  client.close();
  await node?.close();
  client = await startNode();
  await load.fill(client);
  await expectServed();

  await run('mount', ['-o', `remount,size=${2 * DISK_BYTES}`, mounted as string]);
  const full = load.scl;
  await expect.poll(() => load.append(client, 20)).toBe(null);
  expect(load.scl).toBeGreaterThanOrEqual(full + 20 * RECORDS_PER_APPEND);
  await expectServed();
  expect(failures).toEqual([]);
  client.close();
});

const KEY = { kind: 'text', text: randomBytes(32).toString('hex') } as const;

it.for([
  { when: 'while the disk is short', isDroppedFirst: false, keySource: null },
  { when: 'before a restart, with encryption', isDroppedFirst: true, keySource: KEY },
])('frees the space of small volumes that are dropped $when', async ({ isDroppedFirst, keySource }, test) => {
  const missing = await mountSmallDisk();
  test.skip(missing !== null, `NO SMALL DISKS ON THIS MACHINE: ${missing}`);
  const disk = mounted as string;
  const freeMib = (): Promise<number> => statfs(disk).then(({ bavail, bsize }) => (bavail * bsize) / MIB);
  const keys = keySource && (await readMasterKeys(keySource));
  await raiseFormat(await openDataDirectory(join(disk, 'data'), SELF.nodeId, { keys }), HIGHEST_LEVEL);
  let isShort = false;
  const config: Partial<StorageNodeConfig> = {
    keySource,
    onShortage: (shortage) => {
      isShort = shortage !== null;
    },
  };
  const client = await startNode(config);
  const call = { timeoutMs: 10_000 };
  const emptyMib = await freeMib();
  const loads = Array.from({ length: 24 }, (_, i) => new Load(`vol000${10 + i}`));
  for (const load of loads) {
    await client.call('install', load.volume.install(), call);
    await expect.poll(() => load.append(client, 4)).toBe(null);
  }
  await expect.poll(freeMib).toBeLessThan(emptyMib - 16);
  const dropAll = async (): Promise<void> => {
    for (const { volume, scl } of loads) {
      const retention = encodeRetention({ ...volume.retention(scl), dropped: true });
      await client.call(
        'reportRetention',
        { clusterId: TEST_CLUSTER, volume: volume.volume, retention },
        call,
      );
    }
    client.close();
  };

  if (isDroppedFirst) {
    await dropAll();
    await node?.close();
  }
  // Transactions need 60% of this disk, so all but 2 MiB must return.
  const otherBytes = Math.round((emptyMib - 2) * MIB - 0.6 * DISK_BYTES);
  await run('fallocate', ['-l', String(otherBytes), join(disk, 'other')]);
  if (isDroppedFirst) (await startNode(config)).close();
  await expect.poll(() => isShort).toBe(true);
  if (!isDroppedFirst) await dropAll();
  await expect.poll(() => isShort).toBe(false);
  expect(failures).toEqual([]);
});
