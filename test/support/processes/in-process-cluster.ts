/**
 * An in-process cluster: six storage nodes with real files and gRPC, and compute nodes without a protocol
 * server. Tests use it to call a compute node directly, and to stop one between two steps, which a separate
 * process would not allow.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openDirectory, type VolumeDirectory } from '../../../compute-node/cluster/io/directory.ts';
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { NODE_FEATURES } from '../../../compute-node/features/node-list.ts';
import { ComputeNode } from '../../../compute-node/node.ts';
import type { ComputeNodeOptions } from '../../../compute-node/node-options.ts';
import { type CloneSource, cloneVolume } from '../../../compute-node/timelines/clone.ts';
import { ClonePins } from '../../../compute-node/timelines/pins/clone-pins.ts';
import type { ComputeContext } from '../../../compute-node/timelines/context.ts';
import { Drops } from '../../../compute-node/timelines/drops.ts';
import { PointInTimeResolver } from '../../../compute-node/timelines/point-in-time-resolver.ts';
import { nodeClock } from '../../../src/adapters/clock.ts';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { createLogger } from '../../../src/adapters/logger.ts';
import { nodeRandom } from '../../../src/adapters/random.ts';
import { nodeTimers } from '../../../src/adapters/timers.ts';
import { scaledDeadlines } from '../../../src/base/deadlines.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { StorageNodeClient } from '../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import { type RunningStorageNode, startStorageNode } from '../../../storage-node/start.ts';
import { testLimits } from '../engine/core-harness.ts';
import { engineWorkerUrl } from '../engine/engine-worker.ts';
import { EAGER } from '../engine/short-path.ts';
import { freePort } from '../network/free-port.ts';
import { TEST_DEADLINE_FACTOR } from './real-cluster.ts';

const NODE_IDS = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b'];
/** A short timeout, so that a "dead" node stops retrying quickly. */
const MORTAL_TIMEOUT_MS = 300;
const deadlines = scaledDeadlines(TEST_DEADLINE_FACTOR);
const logger = createLogger({ level: 'error' });

export class InProcessCluster {
  readonly nodes: readonly ClusterNode[];
  readonly #folder: string;
  readonly #storage = new Map<NodeId, RunningStorageNode>();
  readonly #compute = new Set<ComputeNode>();
  readonly #pgPages: number;
  readonly #hasExtents: boolean;

  static async start({ pgPages = 16, hasExtents = true } = {}): Promise<InProcessCluster> {
    const folder = await mkdtemp(join(tmpdir(), 'tidemark-timelines-'));
    const nodes = await Promise.all(
      NODE_IDS.map(async (nodeId) => ({
        nodeId: nodeId as NodeId,
        az: nodeId.slice(0, 3),
        address: `127.0.0.1:${await freePort()}`,
      })),
    );
    const cluster = new InProcessCluster(folder, nodes, pgPages, hasExtents);
    await Promise.all(nodes.map(({ nodeId }) => cluster.startStorage(nodeId)));
    return cluster;
  }

  private constructor(folder: string, nodes: readonly ClusterNode[], pgPages: number, hasExtents: boolean) {
    this.#hasExtents = hasExtents;
    this.#folder = folder;
    this.nodes = nodes;
    this.#pgPages = pgPages;
  }

  async startStorage(nodeId: NodeId): Promise<void> {
    const node = this.nodes.find((known) => known.nodeId === nodeId) as ClusterNode;
    const running = await startStorageNode({
      nodeId,
      az: node.az,
      listen: node.address,
      dataDir: this.dataDirectory(nodeId),
      nodes: this.nodes,
      journalBytes: 8 * MIB,
      extentLimits: this.#hasExtents ? {} : { extentBytes: Number.POSITIVE_INFINITY },
      deadlines,
      logger,
    });
    this.#storage.set(nodeId, running);
  }

  async stopStorage(nodeId: NodeId): Promise<void> {
    await this.#storage.get(nodeId)?.close();
    this.#storage.delete(nodeId);
  }

  dataDirectory(nodeId: NodeId): string {
    return join(this.#folder, nodeId);
  }

  /** Stops the node and deletes its directory. */
  async loseDisk(nodeId: NodeId): Promise<void> {
    await this.stopStorage(nodeId);
    await rm(join(this.#folder, nodeId), { recursive: true });
  }

  async openCompute(
    computeId: string,
    ownLogger = logger,
    options: Partial<ComputeNodeOptions> = {},
  ): Promise<ComputeNode> {
    const node = await ComputeNode.open(
      {
        computeId,
        advertiseUrl: `http://127.0.0.1:1/${computeId}`,
        nodes: this.nodes,
        workerUrl: engineWorkerUrl,
        engineLimits: { ...testLimits, pageCacheBytes: 4 * MIB },
        shortLimits: process.env.TIDEMARK_TEST_SHORT_PATH === '1' ? EAGER : {},
        commitTimeoutMs: 10_000,
        deadlines,
        maxOpenVolumes: 24,
        pgPages: this.#pgPages,
        windowMs: 3_600_000,
        logger: ownLogger,
        ...options,
      },
      NODE_FEATURES,
    );
    this.#compute.add(node);
    return node;
  }

  async closeCompute(node: ComputeNode): Promise<void> {
    this.#compute.delete(node);
    await node.close();
  }

  /**
   * Returns timeline operations of a compute node that can be made to die midway. Volumes are open on `node`.
   */
  async openMortal(node: ComputeNode, timeoutMs = MORTAL_TIMEOUT_MS): Promise<MortalTimelines> {
    const mortal = new MortalClients(this.nodes);
    const common = { random: nodeRandom, clock: nodeClock, timers: nodeTimers, logger };
    const directory = await openDirectory({
      ...common,
      clients: mortal.clients,
      nodes: this.nodes,
      timeoutMs,
    });
    // The volumes are open on `node`, which stays alive.
    const volumes = {
      get: (name: string) => node.volume(name),
      peek: (name: string) => {
        const opened = node.opened().find((volume) => volume.name === name);
        return opened === undefined ? null : Promise.resolve(opened);
      },
      current: async (name: string) => volumes.peek(name),
      lookup: (name: string) => directory.lookup(name),
      findPrimary: async () => null,
      primaryElsewhere: async () => null,
      endDropped: ({ name, volume }: { name: string; volume: VolumeId }) =>
        node.timelines.closeDropped(name, volume),
      noteCreation: () => undefined,
    };
    const context = {
      ...common,
      directory,
      clients: mortal.clients,
      volumes,
      readMode: (volume: VolumeId) => directory.settings.readMode(volume),
      listeners: [],
    } as unknown as ComputeContext;
    const resolver = new PointInTimeResolver(context);
    const pins = new ClonePins(context);
    const drops = new Drops(context, 0);
    return {
      clone: (source, name) =>
        cloneVolume({ context, resolver, pins, giveUp: (child) => drops.clearAway(child) }, source, name),
      drop: (name) => drops.drop(name),
      sweep: () => drops.sweep(),
      directory,
      dieAfter: (writes) => {
        mortal.left = writes;
      },
      isDead: () => mortal.left === 0,
      close: () => {
        directory.close();
        mortal.close();
      },
    };
  }

  async destroy(): Promise<void> {
    await Promise.all([...this.#compute].map((node) => node.close()));
    await Promise.all([...this.#storage.values()].map((node) => node.close()));
    await rm(this.#folder, { recursive: true, force: true });
  }
}

export interface MortalTimelines {
  readonly directory: VolumeDirectory;
  clone(source: CloneSource, name: string): Promise<unknown>;
  drop(name: string): Promise<unknown>;
  /** Sweeps as if every unnamed volume were old enough to be an orphan. */
  sweep(): Promise<void>;
  /** Drops all requests after this many more register writes to single nodes. */
  dieAfter(writes: number): void;
  isDead(): boolean;
  close(): void;
}

class MortalClients {
  readonly clients: ReadonlyMap<NodeId, StorageNodeClient>;
  left = Number.POSITIVE_INFINITY;
  readonly #inner: readonly GrpcStorageNodeClient[];

  constructor(nodes: readonly ClusterNode[]) {
    this.#inner = nodes.map((node) => new GrpcStorageNodeClient(node));
    this.clients = new Map(
      this.#inner.map((inner) => {
        const call: StorageNodeClient['call'] = (method, request, options) => {
          if (this.left === 0) return Promise.reject(new TidemarkError('UNAVAILABLE', 'dead'));
          if (method === 'registerAccept') this.left -= 1;
          return inner.call(method, request, options);
        };
        const openStream: StorageNodeClient['openStream'] = (method, handlers) =>
          inner.openStream(method, handlers);
        return [inner.nodeId, { nodeId: inner.nodeId, call, openStream, close: () => inner.close() }];
      }),
    );
  }

  close(): void {
    for (const client of this.#inner) client.close();
  }
}

/**
 * Runs one statement on a new connection, and rejects with its error. Retries after a backtrack, as clients
 * do.
 */
export async function sql(node: ComputeNode, volume: string, text: string): Promise<readonly SqlValue[][]> {
  for (;;) {
    const { engine } = await node.volume(volume);
    const connection = await engine.connect({ readonly: false });
    try {
      return await runOn(connection, text);
    } catch (error) {
      if (!isTidemarkError(error, 'BACKTRACKED')) throw error;
    } finally {
      await connection.close();
    }
  }
}

export async function runOn(
  connection: Awaited<ReturnType<Awaited<ReturnType<ComputeNode['volume']>>['engine']['connect']>>,
  text: string,
): Promise<SqlValue[][]> {
  const rows: SqlValue[][] = [];
  const errors: string[] = [];
  const step = { statement: { sql: text, args: [], namedArgs: [], wantRows: true }, condition: null };
  await connection.run([step], {
    consistency: 'strong',
    onEvent: (event) => {
      if (event.kind === 'rows') rows.push(...event.rows.map((row) => [...row]));
      if (event.kind === 'step-error') errors.push(`${event.error.code}: ${event.error.message}`);
    },
  });
  if (errors[0] !== undefined) throw new Error(errors[0]);
  return rows;
}
