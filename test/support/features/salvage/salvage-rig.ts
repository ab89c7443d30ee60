/**
 * A cluster in memory for tests of `tidemark salvage`. Plain SQLite runs the statements on a file, and a real writer commits
 * that file's changed pages, so the file is what a salvage must give back.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Disk } from '../../../../cli/features/salvage/disk.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, type NodeId, toPageNumber } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { AppendRequest } from '../../../../src/messages/log.ts';
import type { StorageNodeMethod } from '../../../../src/messages/methods.ts';
import { SkippingCluster, type SkippingNode } from '../../compute/skipping-cluster.ts';
import { writeDatabase } from '../../sqlite/database-files.ts';
import { StorageCluster, TEST_NODES } from '../../storage/storage-cluster.ts';
import type { TestDisk } from '../../storage/storage-disk.ts';

export const NODE_IDS: readonly NodeId[] = TEST_NODES.map(({ nodeId }) => nodeId);
export const NO_FILE: Buffer = Buffer.alloc(0);

/** Returns the file after plain SQLite has run the script on it. */
export function afterSql(file: Buffer, script: string): Buffer {
  const folder = mkdtempSync(join(tmpdir(), 'tidemark-salvage-'));
  try {
    writeFileSync(join(folder, 'db'), file);
    return readFileSync(
      writeDatabase(join(folder, 'db'), `PRAGMA synchronous = OFF; PRAGMA journal_mode = MEMORY; ${script}`),
    );
  } finally {
    rmSync(folder, { recursive: true });
  }
}

export interface StartedImage extends Disk {
  readonly nodeId: NodeId;
  readonly storage: StorageCluster;
  /** The persists and writes since the node started. */
  readonly writes: readonly unknown[];
}

/** Starts a storage node on the image, alone and without ticks. */
export function startImage(nodeId: NodeId, image: TestDisk): StartedImage {
  const writes: unknown[] = [];
  const storage = new StorageCluster({
    nodes: TEST_NODES.filter((node) => node.nodeId === nodeId),
    disks: new Map([[nodeId, image]]),
    onDisk: (_, effect) => effect.ops.length > 0 && writes.push(effect),
  });
  writes.length = 0;
  return {
    name: nodeId,
    nodeId,
    storage,
    writes,
    ask: async (request) => storage.ask(nodeId, 'salvage', request),
  };
}

export class SalvageRig {
  readonly cluster: SkippingCluster;
  /** The requests of compute nodes for which this returns true get no response. */
  loses: (nodeId: NodeId, method: StorageNodeMethod, request: Partial<AppendRequest>) => boolean = () =>
    false;
  #node: SkippingNode | null = null;
  #starts = 0;

  /** `disks` makes it a copy of another cluster, whose random choices differ by `seed`. */
  static async start(seed = 1, disks?: ReadonlyMap<NodeId, TestDisk>): Promise<SalvageRig> {
    const rig = new SalvageRig(new SkippingCluster(disks, seed));
    await rig.restartCompute();
    return rig;
  }

  private constructor(cluster: SkippingCluster) {
    this.cluster = cluster;
    const { storage } = cluster;
    const send = storage.send.bind(storage);
    storage.send = (nodeId, method, request, onReply) =>
      this.loses(nodeId, method, request as Partial<AppendRequest>)
        ? 0
        : send(nodeId, method, request, onReply);
  }

  get node(): SkippingNode {
    return this.#node as SkippingNode;
  }

  /** Ends the compute node without a word. The next use of a volume takes it over. */
  async restartCompute(): Promise<void> {
    this.#node?.kill();
    this.loses = () => false;
    await this.pass(2_000);
    this.#node = await this.cluster.startNode(`n${this.#starts++}`);
  }

  finish<Result>(work: Promise<Result>): Promise<Result> {
    return this.cluster.finish(work);
  }

  pass(ms: number): Promise<void> {
    return this.cluster.pass(ms, ms > 20_000 ? 1_000 : 100);
  }

  async logOf(name: string) {
    await this.finish(this.node.catalog.ensure(name));
    return (await this.finish(this.node.volumes.get(name))).log;
  }

  /** Commits the change from one file to the other, and returns its LSN. */
  async commit(name: string, from: Buffer, to: Buffer, { isLarge = false } = {}): Promise<Lsn> {
    const log = await this.logOf(name);
    const cpl = await this.finish(submit(log, from, to, isLarge));
    await this.finish(log.whenDurable(cpl));
    return cpl;
  }

  /** Works like `commit`, but waits only a moment, so that `loses` can keep the commit from becoming durable. */
  async attempt(name: string, from: Buffer, to: Buffer, { isLarge = false } = {}): Promise<void> {
    submit(await this.logOf(name), from, to, isLarge).catch(() => undefined);
    await this.pass(200);
  }

  async bulkLoad(name: string, file: Buffer): Promise<void> {
    const load = await this.finish(this.node.bulkLoader.open(name));
    await this.finish(load.write(1, file));
    await this.finish(load.finish(file.length / PAGE_SIZE_BYTES));
  }

  stop(nodeId: NodeId): void {
    this.cluster.unreachable.add(nodeId);
    this.cluster.storage.crash(nodeId);
  }

  restart(nodeId: NodeId): void {
    this.cluster.unreachable.delete(nodeId);
    this.cluster.storage.restart(nodeId);
  }

  imageOf(nodeId: NodeId): TestDisk {
    return this.cluster.storage.disk(nodeId).copy();
  }

  /** Takes an image of each of the disks now. */
  disks(nodeIds: readonly NodeId[] = NODE_IDS): StartedImage[] {
    return nodeIds.map((nodeId) => startImage(nodeId, this.imageOf(nodeId)));
  }
}

type Log = Awaited<ReturnType<SalvageRig['logOf']>>;

async function submit(log: Log, from: Buffer, to: Buffer, isLarge: boolean): Promise<Lsn> {
  const changes: PageChange[] = [];
  for (let at = 0; at < to.length; at += PAGE_SIZE_BYTES) {
    const pageOf = (file: Buffer) => new Uint8Array(file.subarray(at, at + PAGE_SIZE_BYTES));
    const page = toPageNumber(at / PAGE_SIZE_BYTES + 1);
    const change =
      at < from.length
        ? diffPage(page, pageOf(from), pageOf(to))
        : { page, kind: 'image' as const, body: pageOf(to) };
    if (change !== null) changes.push(change);
  }
  if (!isLarge) return log.submit({ changes }).cpl;
  const parts = changes.map((change) => [change]);
  return (await log.submitLarge({ count: changes.length, highestPage: to.length / PAGE_SIZE_BYTES, parts }))
    .cpl;
}
