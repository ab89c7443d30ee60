/** A simulated cluster without random faults or clients, on which a fixed case of forgetting or repair plays. */
import assert from 'node:assert/strict';
import type { NodeParts } from '../../../compute-node/assembly.ts';
import type { NamedVolume } from '../../../compute-node/cluster/io/directory.ts';
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { StorageNodeMethods, UnaryMethod } from '../../../src/messages/methods.ts';
import { recoverJournal } from '../../../storage-node/adapters/journal-recovery.ts';
import { parseKey } from '../../../storage-node/core/api/keys.ts';
import { inMacrotask } from '../cli/macrotask.ts';
import { type Scenario, SimCluster } from '../cluster/cluster.ts';
import type { SimComputeNode } from '../cluster/compute-node.ts';
import type { DiskImage, SimStorageNode } from '../cluster/storage-node.ts';
import { SimJournalDisk } from '../disk/journal-disk.ts';
import { World } from '../world/world.ts';

export const GRACE_MS = 2_000;
/** The scrub's position, the progress numbers, and the 16 inboxes that keep the usage of dropped volumes for their last bills. */
const UNRELATED_TO_VOLUMES = /^progress\/|^node\/progress$|^node\/scrub$|register\/usage\/inbox-\d+$/;
const LIMIT_MS = 400_000;
const PATIENCE_MS = 30_000;
const ALARM = 'may have lost promised or acknowledged state';

const SCENARIO: Scenario = {
  ...{ storageNodes: 6, spareNodes: 0, computeNodes: 2, volumes: 0, maxOpenVolumes: 12, cachePages: 8 },
  ...{ lal: 1_000, pgPages: 64, windowMs: 60_000, keptRuns: 16, sealWaitManifestBytes: 100_000 },
  ...{ slowestDisk: 1, peerMessageBytes: 100, largeCommits: 0, backups: null },
  network: { typicalMs: 0.15, longestMs: 5 },
  workload: { clients: 0, pauseMs: 100, writes: 0 },
  timelines: { operators: 0, pauseMs: 100, kills: 0, maxVolumes: 0, backMs: 0 },
  bulkLoads: { bulkLoads: 0, maxPages: 0 },
  forgetAfterMs: GRACE_MS,
};

type Six<T> = [T, T, T, T, T, T, ...T[]];

/** Returns a case that runs `story` on a new cluster with the volume `kept`, which must survive it. */
export function staged(
  story: (stage: Stage) => Promise<void>,
  scenario: Partial<Scenario> = {},
  beforeStart: (cluster: SimCluster) => void = () => {},
): () => Promise<void> {
  return () =>
    inMacrotask(() => {
      const alarmed = new Set<string>();
      const world = new World(1, ({ who, text }) => {
        if (text.includes(ALARM)) alarmed.add(who);
      });
      const stage = new Stage(new SimCluster(world, { ...SCENARIO, ...scenario }), alarmed);
      beforeStart(stage.cluster);
      let isDone = false;
      const play = async (): Promise<void> => {
        await stage.begin();
        await story(stage);
        await stage.write('kept');
        isDone = true;
      };
      world.after(
        0,
        null,
        'story',
        () => void play().catch((error: unknown) => world.fail('the case', error)),
      );
      if (!world.run(LIMIT_MS, () => isDone))
        throw new Error(world.violation?.message ?? 'the case did not end');
    });
}

export class Stage {
  readonly cluster: SimCluster;
  readonly nodes: Six<SimStorageNode>;
  readonly first: SimComputeNode;
  readonly second: SimComputeNode;
  /** The storage nodes that have taken themselves for suspect. */
  readonly alarmed: Set<string>;
  /** The parts of the first compute node. */
  parts!: NodeParts;
  #writes = 0;

  constructor(cluster: SimCluster, alarmed: Set<string>) {
    this.cluster = cluster;
    this.nodes = cluster.nodes as Six<SimStorageNode>;
    [this.first, this.second] = cluster.computes as [SimComputeNode, SimComputeNode];
    this.alarmed = alarmed;
  }

  async begin(): Promise<void> {
    this.cluster.start();
    await this.pause(1_000);
    this.parts = await this.first.parts();
    await this.create('kept');
  }

  get directory(): NodeParts['context']['directory'] {
    return this.parts.context.directory;
  }

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.cluster.world.after(ms, null, 'pause', resolve));
  }

  /** Repeats `check` until it passes. */
  async eventually(check: () => unknown): Promise<void> {
    for (let waitedMs = 0; ; waitedMs += 1_000) {
      await this.pause(1_000);
      try {
        return void (await check());
      } catch (error) {
        if (waitedMs >= PATIENCE_MS) throw error;
      }
    }
  }

  /** Creates a volume and writes to it. */
  async create(name: string): Promise<NamedVolume> {
    const named = await this.directory.createVolume(name);
    await this.write(name);
    return named;
  }

  async write(name: string, compute = this.first): Promise<void> {
    this.#writes += 1;
    const operations = [{ kind: 'write', key: 'R0', value: this.#writes }] as const;
    const rest = { isDeferred: false, thinkMs: 0, minLsn: null, onCommit: () => {} };
    await compute.run(name, 'client', { isolation: 'strong', operations, ...rest });
    compute.hangUp(name, 'client');
  }

  async drop(name: string): Promise<void> {
    await this.parts.timelines.drop(name, { force: true });
  }

  /** Waits until no running node has a trace of the volume or its name, and the last round is over. */
  async forgotten({ name, volume }: NamedVolume): Promise<void> {
    await this.eventually(async () => {
      await this.parts.timelines.sweep();
      assert.deepEqual(await this.traces(volume, `name/${name}`), []);
    });
    await this.pause(1_000);
  }

  async traces(...texts: readonly string[]): Promise<string[]> {
    return (await this.state()).filter((line) => texts.some((text) => line.includes(text)));
  }

  /** Lists the hard-state keys of all running nodes, their segments in memory, and those in their stores. */
  async state(): Promise<string[]> {
    const lines = new Set<string>();
    for (const { nodeId, core, files, process, disk: state } of this.nodes) {
      if (core === null) continue;
      const chance = this.cluster.world.chance('inspection');
      const disk = new SimJournalDisk({
        files: files.journal.copy(),
        process,
        chance,
        state,
        onDurable: () => {},
      });
      const { recovery } = await recoverJournal({ disk, crc32: nodeCrc32, encryptor: null }, 0);
      for (const key of recovery.hardState.keys())
        if (!UNRELATED_TO_VOLUMES.test(key)) lines.add(`${nodeId} ${key}`);
      for (const { name } of core.segments.all()) lines.add(`${nodeId} holds ${name}`);
      for (const { key } of files.stores.flatMap(({ entries }) => entries)) {
        const parsed = parseKey(key);
        if (parsed !== null) lines.add(`${nodeId} stores ${parsed.volume}`);
      }
    }
    return [...lines].sort();
  }

  /** Cuts the power of the nodes, and waits until they are intact again. */
  async restart(nodes: readonly SimStorageNode[] = this.nodes): Promise<void> {
    for (const node of nodes) node.cutPower();
    for (const node of nodes) node.start();
    await this.eventually(() =>
      assert.deepEqual(
        nodes.filter(({ core }) => !core?.isIntact).map(({ nodeId }) => nodeId),
        [],
      ),
    );
  }

  /** Starts the node from an old image, or from a blank disk. */
  restore(node: SimStorageNode, image: DiskImage | null): Promise<void> {
    node.replaceDisks(image);
    return this.restart([node]);
  }

  call<Method extends UnaryMethod>(
    { nodeId }: SimStorageNode,
    method: Method,
    body: Omit<StorageNodeMethods[Method]['request'], 'clusterId'>,
  ): Promise<StorageNodeMethods[Method]['reply']> {
    const request = {
      ...body,
      clusterId: this.directory.cluster.clusterId,
    } as StorageNodeMethods[Method]['request'];
    return this.parts.context.clients.get(nodeId)!.call(method, request, { timeoutMs: 10_000 });
  }

  peek(node: SimStorageNode, key: string): Promise<StorageNodeMethods['registerPrepare']['reply']> {
    return this.call(node, 'registerPrepare', { key, ballot: NO_EPOCH });
  }

  /** Runs `act` while the compute nodes cannot reach the storage nodes. */
  async without<Result>(nodes: readonly SimStorageNode[], act: () => Promise<Result>): Promise<Result> {
    const { links, computes } = this.cluster;
    const cut = computes.flatMap(({ computeId }) =>
      nodes.map(({ nodeId }) => links.between(computeId, nodeId)),
    );
    links.change(cut, (link) => void link.cuts++);
    try {
      return await act();
    } finally {
      links.change(cut, (link) => void link.cuts--);
    }
  }
}
