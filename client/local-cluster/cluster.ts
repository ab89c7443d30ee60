/**
 * Runs a whole cluster on this machine for `up`, `open` and the benchmarks. By default, the storage nodes of
 * a zone share one process. All nodes listen on loopback, unless `host` opens the compute nodes to remote
 * clients.
 */
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { containerMemoryBytes } from '../../src/adapters/container-memory.ts';
import { makePrivate } from '../../src/adapters/durable-files.ts';
import { fileError, isFileError } from '../../src/adapters/file-errors.ts';
import { undoing } from '../../src/base/cleanup.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { CLOSE_PROCESS_TIMEOUT_MS } from '../../src/base/limits.ts';
import { formatNodeList } from '../../src/register/node-list.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { type ChildSpec, errorOf } from './child.ts';
import { removeEndpoint } from './keeper-protocol.ts';
import { checkDirectory, type Layout, prepareLayout } from './layout.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import type { NodeNotice, Notice } from './notices.ts';
import { waitForFreePort } from './ports.ts';
import type { ReadyCompute, ReadyLine } from './ready-line.ts';
import { computeNodeArgs, defaultStorageProcesses, type MemoryShares, shareMemory } from './memory-shares.ts';
import { type StorageProcess, storageProcesses } from './storage-processes.ts';
import { Supervisor, type SupervisorEvent } from './supervisor.ts';
import { takeDirectory } from './take-directory.ts';
import { storageTlsVariables } from './tls-variables.ts';

const STORAGE_HOST = '127.0.0.1';
/** The children of a killed process need this long, at most, to notice it and shut down, which releases their ports. */
const PORT_WAIT_MS = 5_000 + CLOSE_PROCESS_TIMEOUT_MS;
const COMPUTE_STOP_MS = 4_000;
const STORAGE_STOP_MS = 4_000;

export interface LocalClusterOptions {
  readonly directory: string;
  readonly host: string;
  /** The port of the first compute node, or 0 for any free port. */
  readonly port: number;
  /** The number of compute nodes, one by default. They listen on consecutive ports from `port`. */
  readonly computeNodes?: number | undefined;
  /** The number of storage nodes. Null means as many as the directory has, or six for a new one. */
  readonly storageNodes: number | null;
  /** The number of processes that the storage nodes share. The default is one per zone, if memory allows. */
  readonly storageProcesses?: number | undefined;
  /** The memory of all processes together. The default is that of the container or the machine. */
  readonly memoryBytes?: number | undefined;
  readonly commandPath: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Additional flags for the compute nodes. */
  readonly computeArgs?: readonly string[];
  /** Returns other addresses at which the compute nodes reach the storage nodes, such as those of a proxy. */
  readonly routeTo?: ((nodes: readonly ClusterNode[]) => Promise<readonly ClusterNode[]>) | undefined;
  /** True to start only storage nodes, because the caller runs its own compute node. */
  readonly withoutCompute?: boolean;
  /** True if the cluster serves the applications that share this directory (keeper.ts). */
  readonly isForPrograms?: boolean;
  readonly onEvent: (event: LocalClusterEvent) => void;
}

export type LocalClusterEvent =
  | { readonly kind: 'prepared'; readonly layout: Layout }
  | {
      readonly kind: 'storage-node-ready';
      readonly nodeId: string;
      readonly ready: number;
      readonly total: number;
    }
  | ({ readonly kind: 'compute-node-ready' } & ReadyCompute)
  | { readonly kind: 'notice'; readonly nodeId: string; readonly notice: Notice }
  | SupervisorEvent;

export interface ClusterProcess {
  readonly supervisor: Supervisor;
  /** The ids of its storage nodes, or that of its compute node. */
  readonly nodeIds: readonly string[];
}

interface ComputeProcess extends ClusterProcess {
  url: string;
}

export class LocalCluster {
  readonly layout: Layout;
  readonly nodes: readonly ClusterNode[];
  readonly #options: LocalClusterOptions;
  readonly #lock: DirectoryLock;
  readonly #memory: MemoryShares;
  readonly #storage: readonly ClusterProcess[];
  /** The storage nodes as the compute nodes reach them. */
  #routed: readonly ClusterNode[] | undefined;
  #hasStarted = false;
  readonly #compute: ComputeProcess[] = [];
  #isStopped = false;

  /**
   * Starts the cluster. It calls `whenStarted` before any process runs, so that a signal can stop a cluster
   * that is still starting.
   */
  static async start(
    options: LocalClusterOptions,
    whenStarted: (cluster: LocalCluster) => void = () => {},
  ): Promise<LocalCluster> {
    const directory = resolve(options.directory);
    try {
      return await LocalCluster.#startIn(directory, options, whenStarted);
    } catch (error) {
      throw isFileError(error) ? fileError('cannot use the data directory', directory, error) : error;
    }
  }

  static async #startIn(
    directory: string,
    options: LocalClusterOptions,
    whenStarted: (cluster: LocalCluster) => void,
    contestedPorts: readonly number[] = [],
  ): Promise<LocalCluster> {
    checkDirectory(directory);
    mkdirSync(directory, { recursive: true });
    const lock =
      options.isForPrograms === true ? lockDirectory(directory, true) : await takeDirectory(directory);
    try {
      // An owner that was killed leaves its endpoint behind, and another program may have that port by now.
      removeEndpoint(directory);
      await makePrivate(directory);
      await requireFreePorts(options, lock.wasStale);
      const layout = await prepareLayout(
        directory,
        STORAGE_HOST,
        options.storageNodes,
        new Set([...portsOf(options), ...contestedPorts]),
        lock.wasStale ? PORT_WAIT_MS : 0,
      );
      options.onEvent({ kind: 'prepared', layout });
      const cluster = new LocalCluster(options, layout, lock);
      whenStarted(cluster);
      try {
        await cluster.#startAll().catch(undoing(() => cluster.stop()));
        return cluster;
      } catch (error) {
        // A copy of the directory that starts at the same moment finds the same ports free.
        if (contestedPorts.length > 0 || !isTakenPort(error, cluster.nodes)) throw error;
        const ports = layout.nodes.map(({ port }) => port);
        return await LocalCluster.#startIn(directory, options, whenStarted, ports);
      }
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  private constructor(options: LocalClusterOptions, layout: Layout, lock: DirectoryLock) {
    this.#options = options;
    this.layout = layout;
    this.#lock = lock;
    this.nodes = layout.nodes.map(({ nodeId, az, port }) => ({
      nodeId: nodeId as NodeId,
      az,
      address: `${STORAGE_HOST}:${port}`,
    }));
    const { memoryBytes = containerMemoryBytes(), computeNodes = 1 } = options;
    this.#memory = shareMemory(memoryBytes, this.nodes.length, computeNodes);
    const processes = storageProcesses(
      this.nodes,
      options.storageProcesses ?? defaultStorageProcesses(memoryBytes),
    );
    this.#storage = processes.map((each) => ({
      supervisor: new Supervisor(this.#storageSpec(each), options.onEvent),
      nodeIds: each.nodes.map(({ nodeId }) => nodeId),
    }));
  }

  /** The name by which the processes of this directory recognize each other. */
  get clusterName(): string {
    return this.#lock.clusterName;
  }

  /** The URL of the first compute node. */
  get url(): string {
    return this.urls[0] ?? '';
  }

  /** The URLs of all compute nodes. */
  get urls(): readonly string[] {
    return this.#compute.map(({ url }) => url);
  }

  get processes(): readonly ClusterProcess[] {
    return [...this.#storage, ...this.#compute];
  }

  /** The process ids by process name (storage-processes.ts), for tests and reports. */
  get pids(): ReadonlyMap<string, number | undefined> {
    return new Map(this.processes.map(({ supervisor }) => [supervisor.spec.name, supervisor.child?.pid]));
  }

  /** Restarts the compute nodes on the same storage nodes and ports, with empty caches. */
  async restartCompute(): Promise<void> {
    const ports = this.urls.map((url) => Number(new URL(url).port));
    await this.#stopCompute();
    rmSync(this.#cacheDirectory, { recursive: true, force: true });
    await Promise.all(ports.map((port, i) => this.#startCompute(i, this.#restartSpec(i, port))));
  }

  /** Restarts dead compute nodes immediately, without waiting for the backoff. */
  reviveCompute(): void {
    for (const { supervisor } of this.#compute) supervisor.hurry();
  }

  /** Stops the compute nodes first, so that they can make pending commits durable, then the storage nodes. */
  async stop(): Promise<void> {
    if (this.#isStopped) return;
    this.#isStopped = true;
    await this.#stopCompute();
    await Promise.all(this.#storage.map(({ supervisor }) => supervisor.stop(STORAGE_STOP_MS)));
    this.#lock.release();
  }

  /** Kills all processes immediately, whatever they are doing. */
  kill(): void {
    this.#isStopped = true;
    for (const { supervisor } of this.processes) supervisor.kill();
    this.#lock.release();
  }

  async #startAll(): Promise<void> {
    const { routeTo } = this.#options;
    if (routeTo !== undefined) this.#routed = await routeTo(this.nodes);
    const storage = this.#startStorage();
    // The compute nodes are spawned now, so that they load their code while the storage nodes start.
    const compute = Promise.all(
      portsOf(this.#options).map((port, i) =>
        this.#startCompute(i, { ...this.#computeSpec(i, port), startsAfter: storage }),
      ),
    );
    compute.catch(() => undefined);
    await storage;
    if (this.#isStopped) throw new TidemarkError('INTERRUPTED', 'the cluster was stopped during startup');
    await compute;
  }

  async #startStorage(): Promise<void> {
    let ready = 0;
    const total = this.nodes.length;
    await Promise.all(
      this.#storage.map(async ({ supervisor }) => {
        for (const nodeId of startedNodes(await supervisor.start())) {
          ready++;
          this.#options.onEvent({ kind: 'storage-node-ready', nodeId, ready, total });
        }
      }),
    );
    this.#hasStarted = true;
  }

  /** Stops all compute nodes together and without failover, because none remains to take over a volume. */
  async #stopCompute(): Promise<void> {
    await Promise.all(this.#compute.map(({ supervisor }) => supervisor.stop(COMPUTE_STOP_MS, true)));
  }

  async #startCompute(index: number, spec: ChildSpec): Promise<void> {
    const supervisor = new Supervisor(spec, this.#options.onEvent);
    const compute: ComputeProcess = { supervisor, nodeIds: [supervisor.spec.name], url: '' };
    this.#compute[index] = compute;
    const ready = await supervisor.start();
    if (ready.kind !== 'compute-node')
      throw new TidemarkError('INTERNAL', 'the compute node reported the wrong process kind at startup');
    compute.url = ready.url;
    // A restart after a crash keeps the port that clients know.
    supervisor.spec = this.#restartSpec(index, Number(new URL(ready.url).port));
    this.#options.onEvent({ ...ready, kind: 'compute-node-ready' });
  }

  #storageSpec({ name, nodes }: StorageProcess): ChildSpec {
    const directory = join(this.layout.directory, 'nodes');
    const [only] = nodes.length === 1 ? nodes : [];
    const spec = this.#spec(
      name,
      [
        'storage-node',
        `--node-id=${nodes.map(({ nodeId }) => nodeId).join(',')}`,
        `--data=${only === undefined ? directory : join(directory, only.nodeId)}`,
        `--nodes=${formatNodeList(this.nodes)}`,
      ],
      nodes.length * this.#memory.storageNodeBytes,
    );
    // Without a cluster CA, the certificate is only for the compute nodes' clients.
    return spec.env.TIDEMARK_CLUSTER_CA
      ? spec
      : { ...spec, env: { ...spec.env, ...storageTlsVariables(null) } };
  }

  #computeSpec(index: number, port: number): ChildSpec {
    const suffix = index === 0 ? '' : `-${index + 1}`;
    const args = [
      'compute-node',
      `--compute-id=compute${suffix}`,
      `--host=${this.#options.host}`,
      `--port=${port}`,
      `--nodes=${formatNodeList(this.#routed ?? this.nodes)}`,
      // All processes of a local cluster run this release.
      '--auto-upgrade=yes',
      '--main-while-alone=yes',
      ...(this.#options.computeArgs ?? []),
    ];
    const { computeNodeBytes } = this.#memory;
    const spec = this.#spec(`compute${suffix}`, args, computeNodeBytes, computeNodeArgs(computeNodeBytes));
    return {
      ...spec,
      env: { ...spec.env, TIDEMARK_CACHE_DIR: spec.env.TIDEMARK_CACHE_DIR || this.#cacheDirectory },
    };
  }

  /** An override acts once. A restart with it would undo a protection that another node has turned on since. */
  #restartSpec(index: number, port: number): ChildSpec {
    const spec = this.#computeSpec(index, port);
    return {
      ...spec,
      env: { ...spec.env, TIDEMARK_OVERRIDE_PROTECTION: '' },
      startsAfter: Promise.resolve(),
    };
  }

  get #cacheDirectory(): string {
    return join(this.layout.directory, 'cache');
  }

  #spec(
    name: string,
    args: readonly string[],
    memoryBytes: number,
    nodeArgs: readonly string[] = [],
  ): ChildSpec {
    return {
      name,
      commandPath: this.#options.commandPath,
      args,
      nodeArgs,
      env: {
        ...this.#options.env,
        TIDEMARK_MEMORY_BYTES: String(memoryBytes),
        TIDEMARK_CLUSTER_NAME: this.clusterName,
      },
      logPath: join(this.layout.directory, 'logs', `${name}.log`),
      onNotice: (notice) => this.#onNotice(notice),
    };
  }

  #onNotice({ nodeId, notice }: NodeNotice): void {
    const { onEvent } = this.#options;
    if (notice.kind === 'starting' || notice.kind === 'shortage') {
      onEvent({ kind: 'notice', nodeId, notice });
      return;
    }
    // A failure during the first start fails the start of the whole cluster, which reports it.
    if (!this.#hasStarted || this.#isStopped) return;
    if (notice.kind === 'restarted') {
      onEvent({ kind: 'restarted', name: nodeId });
      return;
    }
    const { error, restartInMs } = notice;
    if (notice.kind === 'ended') {
      onEvent({ kind: 'died', name: nodeId, reason: error.message, restartInMs });
    } else {
      onEvent({ kind: 'restart-failed', name: nodeId, error: errorOf(error), restartInMs });
    }
  }
}

/** Returns the ids of the storage nodes that started. Throws the first error if any failed. */
function startedNodes(ready: Extract<ReadyLine, { ready: true }>): readonly string[] {
  if (ready.kind === 'storage-node') return [ready.nodeId];
  if (ready.kind !== 'storage-nodes') {
    throw new TidemarkError('INTERNAL', 'a storage node reported the wrong process kind at startup');
  }
  const [failed] = ready.failed;
  if (failed !== undefined) throw errorOf(failed.error, failed.nodeId);
  return ready.nodes.map(({ nodeId }) => nodeId);
}

function isTakenPort(error: unknown, nodes: readonly ClusterNode[]): boolean {
  return isTidemarkError(error, 'IN_USE') && nodes.some(({ address }) => error.message.endsWith(address));
}

/** Returns the ports of the compute nodes, where 0 means any free port. */
function portsOf({ port, computeNodes = 1, withoutCompute }: LocalClusterOptions): readonly number[] {
  const count = withoutCompute === true ? 0 : computeNodes;
  return Array.from({ length: count }, (_, i) => (port === 0 ? 0 : port + i));
}

async function requireFreePorts(options: LocalClusterOptions, mayBeEnding: boolean): Promise<void> {
  const deadlineMs = performance.now() + (mayBeEnding ? PORT_WAIT_MS : 0);
  for (const port of portsOf(options)) if (port !== 0) await requireFreePort(options.host, port, deadlineMs);
}

async function requireFreePort(host: string, port: number, deadlineMs: number): Promise<void> {
  if (await waitForFreePort(deadlineMs, host, port)) return;
  throw new TidemarkError('IN_USE', `port ${port} on ${host} is already in use`, {
    nextStep: 'Stop the process that uses it, or choose another port with --port N (0 for any free port).',
  });
}
