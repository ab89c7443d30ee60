/**
 * A whole cluster on this machine: storage nodes, those of a zone in one process, and compute nodes, all on
 * loopback (the compute nodes' clients may come from elsewhere when `host` says so). Used by `up`, by `open`
 * and by the benchmarks.
 */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { fileError, isFileError } from '../../src/adapters/file-trouble.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { formatNodeList } from '../../src/register/node-list.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { type ChildSpec, errorOf } from './child.ts';
import { knock, readDoor, sayBye, UP } from './keeper-protocol.ts';
import { checkDirectory, type Layout, prepareLayout } from './layout.ts';
import { type DirectoryLock, lockDirectory } from './lock.ts';
import type { NodeNotice, Notice } from './notices.ts';
import { isPortFreeBy } from './ports.ts';
import type { ReadyLine } from './ready-line.ts';
import { DEFAULT_STORAGE_PROCESSES, type StorageProcess, storageProcesses } from './storage-processes.ts';
import { Supervisor, type SupervisorEvent } from './supervisor.ts';
import { storageTlsVariables } from './tls-variables.ts';

const STORAGE_HOST = '127.0.0.1';
/** Children of a process that was killed need a moment to notice and let go of their ports. */
const PORT_WAIT_MS = 5_000;
/**
 * MiB for what was made just now: with thousands of clients all of it is in use still when it is collected,
 * and copied each time.
 */
const COMPUTE_NODE_ARGS = ['--max-semi-space-size=64', '--min-semi-space-size=16'];
const COMPUTE_STOP_MS = 4_000;
const STORAGE_STOP_MS = 4_000;

export interface LocalClusterOptions {
  readonly directory: string;
  readonly host: string;
  /** 0: any free one. */
  readonly port: number;
  /** They listen on `port` and those after it; absent: one. */
  readonly computeNodes?: number | undefined;
  /** Null: as many as the directory has, six in a new one. */
  readonly storageNodes: number | null;
  /** That they share; absent: one for each zone. */
  readonly storageProcesses?: number | undefined;
  readonly commandPath: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  /** More flags for the compute node. */
  readonly computeArgs?: readonly string[];
  /** Storage nodes only: the caller brings its own compute node. */
  readonly withoutCompute?: boolean;
  /** Of this directory, several of which may come and go (keeper.ts). */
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
  | { readonly kind: 'compute-node-ready'; readonly url: string }
  | { readonly kind: 'notice'; readonly nodeId: string; readonly notice: Notice }
  | SupervisorEvent;

interface ComputeProcess {
  readonly supervisor: Supervisor;
  url: string;
}

export class LocalCluster {
  readonly layout: Layout;
  readonly nodes: readonly ClusterNode[];
  private readonly options: LocalClusterOptions;
  private readonly lock: DirectoryLock;
  private readonly storage: readonly Supervisor[];
  private hasStarted = false;
  private readonly compute: ComputeProcess[] = [];
  private isStopped = false;

  /**
   * `whenStarted` is called before anything runs, so that a signal can stop a cluster that is still starting.
   */
  static async start(
    options: LocalClusterOptions,
    whenStarted: (cluster: LocalCluster) => void = () => {},
  ): Promise<LocalCluster> {
    const directory = resolve(options.directory);
    try {
      return await LocalCluster.startIn(directory, options, whenStarted);
    } catch (error) {
      throw isFileError(error) ? fileError('cannot use the data directory', directory, error) : error;
    }
  }

  private static async startIn(
    directory: string,
    options: LocalClusterOptions,
    whenStarted: (cluster: LocalCluster) => void,
  ): Promise<LocalCluster> {
    checkDirectory(directory);
    mkdirSync(directory, { recursive: true });
    if (options.isForPrograms !== true) await dismissKeeper(directory);
    const lock = lockDirectory(directory, options.isForPrograms === true);
    try {
      await requireFreePorts(options, lock.wasStale);
      const layout = await prepareLayout(
        directory,
        STORAGE_HOST,
        options.storageNodes,
        new Set(portsOf(options)),
        lock.wasStale ? PORT_WAIT_MS : 0,
      );
      options.onEvent({ kind: 'prepared', layout });
      const cluster = new LocalCluster(options, layout, lock);
      whenStarted(cluster);
      try {
        await cluster.startAll();
      } catch (error) {
        await cluster.stop();
        throw error;
      }
      return cluster;
    } catch (error) {
      lock.release();
      throw error;
    }
  }

  private constructor(options: LocalClusterOptions, layout: Layout, lock: DirectoryLock) {
    this.options = options;
    this.layout = layout;
    this.lock = lock;
    this.nodes = layout.nodes.map(({ nodeId, az, port }) => ({
      nodeId: nodeId as NodeId,
      az,
      address: `${STORAGE_HOST}:${port}`,
    }));
    const processes = storageProcesses(this.nodes, options.storageProcesses ?? DEFAULT_STORAGE_PROCESSES);
    this.storage = processes.map((each) => new Supervisor(this.storageSpec(each), options.onEvent));
  }

  /** Of the first compute node. */
  get url(): string {
    return this.urls[0] ?? '';
  }

  /** Of all compute nodes. */
  get urls(): readonly string[] {
    return this.compute.map(({ url }) => url);
  }

  /** Ids of the processes by name (storage-processes.ts), for tests and reports. */
  get pids(): ReadonlyMap<string, number | undefined> {
    const all = [...this.storage, ...this.compute.map(({ supervisor }) => supervisor)];
    return new Map(all.map((child) => [child.spec.name, child.pid]));
  }

  /** Fresh compute nodes on the same storage nodes and ports: what they had in memory is gone. */
  async restartCompute(): Promise<void> {
    const ports = this.urls.map((url) => Number(new URL(url).port));
    await this.stopCompute();
    await Promise.all(ports.map((port, i) => this.startCompute(i, port, Promise.resolve())));
  }

  /** Compute nodes that have died start again now, however often they did. */
  reviveCompute(): void {
    for (const { supervisor } of this.compute) supervisor.hurry();
  }

  /** In order: the compute nodes harden what they have, then the storage nodes go. */
  async stop(): Promise<void> {
    if (this.isStopped) return;
    this.isStopped = true;
    await this.stopCompute();
    await Promise.all(this.storage.map((node) => node.stop(STORAGE_STOP_MS)));
    this.lock.release();
  }

  /** At once, whatever is under way. */
  kill(): void {
    this.isStopped = true;
    for (const { supervisor } of this.compute) supervisor.kill();
    for (const node of this.storage) node.kill();
    this.lock.release();
  }

  private async startAll(): Promise<void> {
    const storage = this.startStorage();
    // At once, too: they load their code meanwhile.
    const compute = Promise.all(portsOf(this.options).map((port, i) => this.startCompute(i, port, storage)));
    compute.catch(() => undefined);
    await storage;
    if (this.isStopped) throw new TidemarkError('INTERRUPTED', 'stopped while starting');
    await compute;
  }

  private async startStorage(): Promise<void> {
    let ready = 0;
    const total = this.nodes.length;
    await Promise.all(
      this.storage.map(async (supervisor) => {
        for (const nodeId of startedNodes(await supervisor.start())) {
          ready++;
          this.options.onEvent({ kind: 'storage-node-ready', nodeId, ready, total });
        }
      }),
    );
    this.hasStarted = true;
  }

  /** All at once: none of them has another one to give its volumes to. */
  private async stopCompute(): Promise<void> {
    await Promise.all(this.compute.map(({ supervisor }) => supervisor.stop(COMPUTE_STOP_MS, true)));
  }

  private async startCompute(index: number, port: number, startsAfter: Promise<void>): Promise<void> {
    const supervisor = new Supervisor(
      { ...this.computeSpec(index, port), startsAfter },
      this.options.onEvent,
    );
    const compute: ComputeProcess = { supervisor, url: '' };
    this.compute[index] = compute;
    const ready = await supervisor.start();
    if (ready.kind !== 'compute-node')
      throw new TidemarkError('INTERNAL', 'the compute node said it is something else');
    compute.url = ready.url;
    // A restart after a crash keeps the port that clients know.
    if (port === 0) {
      const { spec } = supervisor;
      const chosen = new URL(ready.url).port;
      supervisor.respawnWith({
        ...spec,
        args: spec.args.map((arg) => (arg === '--port=0' ? `--port=${chosen}` : arg)),
      });
    }
    this.options.onEvent({ kind: 'compute-node-ready', url: ready.url });
  }

  private storageSpec({ name, nodes }: StorageProcess): ChildSpec {
    const directory = join(this.layout.directory, 'nodes');
    const [only] = nodes.length === 1 ? nodes : [];
    const spec = this.spec(name, [
      'storage-node',
      `--node-id=${nodes.map(({ nodeId }) => nodeId).join(',')}`,
      `--data=${only === undefined ? directory : join(directory, only.nodeId)}`,
      `--nodes=${formatNodeList(this.nodes)}`,
    ]);
    // A certificate without a CA of the cluster is for the compute nodes' clients alone.
    return spec.env.TIDEMARK_CLUSTER_CA
      ? spec
      : { ...spec, env: { ...spec.env, ...storageTlsVariables(null) } };
  }

  private computeSpec(index: number, port: number): ChildSpec {
    const suffix = index === 0 ? '' : `-${index + 1}`;
    const args = [
      'compute-node',
      `--compute-id=compute${suffix}`,
      `--host=${this.options.host}`,
      `--port=${port}`,
      `--nodes=${formatNodeList(this.nodes)}`,
      // All its processes are of this release.
      '--auto-upgrade=yes',
      ...(this.options.computeArgs ?? []),
    ];
    return this.spec(`compute${suffix}`, args, COMPUTE_NODE_ARGS);
  }

  private spec(name: string, args: readonly string[], nodeArgs: readonly string[] = []): ChildSpec {
    return {
      name,
      commandPath: this.options.commandPath,
      args,
      nodeArgs,
      env: this.options.env,
      logPath: join(this.layout.directory, 'logs', `${name}.log`),
      onNotice: (notice) => this.onNotice(notice),
    };
  }

  private onNotice({ nodeId, notice }: NodeNotice): void {
    const { onEvent } = this.options;
    if (notice.kind === 'starting' || notice.kind === 'shortage') {
      onEvent({ kind: 'notice', nodeId, notice });
      return;
    }
    // A node that does not start at first ends the start of the cluster, which says why.
    if (!this.hasStarted || this.isStopped) return;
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

/** Stops storage nodes that no program uses, or that only stand in for `tidemark up`. Others keep their lock. */
async function dismissKeeper(directory: string): Promise<void> {
  const door = readDoor(directory);
  const keeper = door === null ? null : await knock(door);
  if (keeper === null) return;
  keeper.write(UP);
  await sayBye(keeper);
}

/** Throws what kept the first of them from starting. */
function startedNodes(ready: Extract<ReadyLine, { ready: true }>): readonly string[] {
  if (ready.kind === 'storage-node') return [ready.nodeId];
  if (ready.kind !== 'storage-nodes') {
    throw new TidemarkError('INTERNAL', 'a storage node said it is something else');
  }
  const [failed] = ready.failed;
  if (failed !== undefined) throw errorOf(failed.error, failed.nodeId);
  return ready.nodes.map(({ nodeId }) => nodeId);
}

/** Of the compute nodes; 0: any free one. */
function portsOf({ port, computeNodes = 1, withoutCompute }: LocalClusterOptions): readonly number[] {
  const count = withoutCompute === true ? 0 : computeNodes;
  return Array.from({ length: count }, (_, i) => (port === 0 ? 0 : port + i));
}

async function requireFreePorts(options: LocalClusterOptions, mayBeEnding: boolean): Promise<void> {
  const deadlineMs = performance.now() + (mayBeEnding ? PORT_WAIT_MS : 0);
  for (const port of portsOf(options)) if (port !== 0) await requireFreePort(options.host, port, deadlineMs);
}

async function requireFreePort(host: string, port: number, deadlineMs: number): Promise<void> {
  if (await isPortFreeBy(deadlineMs, host, port)) return;
  throw new TidemarkError('IN_USE', `port ${port} on ${host} is already in use`, {
    nextStep: 'Stop what uses it, or choose another port with --port N (0 for any free one).',
  });
}
