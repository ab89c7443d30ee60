/**
 * A real cluster for tests: by default one process per node, started as a user would, on loopback and in a
 * temporary directory. Each process can be killed, paused and restarted.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { createWriteStream, existsSync } from 'node:fs';
import { mkdir, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';
import type { NodeNotice } from '../../../client/local-cluster/notices.ts';
import { freePort } from '../network/free-port.ts';

export const ROOT = projectRoot(import.meta.dirname);
/** The built `tidemark` command. */
export const MAIN = join(ROOT, 'dist/cli/main.js');
const LOOPBACK = '127.0.0.1';
/** This only ends a hang. A start that normally takes a second can be slow on a busy machine. */
const READY_TIMEOUT_MS = 120_000;
const DEFAULT_ENVIRONMENT = {
  // A start writes the whole journal, so it has the smaller size that `tidemark up` uses.
  TIDEMARK_JOURNAL_BYTES: '16MiB',
  // V8 rejects code that a process with another snapshot or other flags has cached, and a killed node cannot replace
  // it. The nodes therefore have their own cache, which the first orderly stop fills.
  NODE_COMPILE_CACHE: join(ROOT, 'build/compile-cache/nodes'),
};
/** Tests share a busy machine, on which a process may stall for longer than the default deadlines. */
export const TEST_DEADLINE_FACTOR = 2;
export const STORAGE_NODES = ['az1-a', 'az1-b', 'az2-a', 'az2-b', 'az3-a', 'az3-b'] as const;
/** The name of the process that hosts the storage nodes without one of their own. */
export const SHARED_PROCESS = 'shared';
/** The configured nodes, and spares such as `az1-c` that join later. */
export type StorageNodeName = (typeof STORAGE_NODES)[number] | `az${number}-${string}`;

export interface RealClusterOptions {
  /** Pages per protection group. */
  readonly pgPages?: number;
  readonly commitTimeoutMs?: number;
  /** The default is TEST_DEADLINE_FACTOR. A test that pauses or cuts off nodes tests the deadlines, and sets 1. */
  readonly deadlineFactor?: number;
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * The storage nodes that get their own process, so that a test can signal and restart them. The default is
   * all six. The others share one process, which needs much less CPU time.
   */
  readonly separate?: readonly StorageNodeName[];
  /** The folder in which the cluster's directory is created. The default is the system's temporary folder. */
  readonly parent?: string;
  /** Places processes elsewhere than on loopback and in the cluster's own directory. */
  readonly placeOf?: (name: string) => Place;
  /**
   * Returns the `tidemark` command for a process, at each of its starts. The default is the current build.
   */
  readonly releaseOf?: (name: string) => string;
}

/** Where a process runs. */
export interface Place {
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  readonly dataDirectory?: string;
  /** A wrapper such as `nsenter --net=…`. It must exec the process, so that signals reach it. */
  readonly command?: readonly string[];
}

/** A process that may end by itself. */
export interface Ending {
  readonly ended: Promise<void>;
  readonly kill: () => Promise<void>;
  /** Declares that the process is running and must keep running. */
  readonly keep: () => void;
}

/** The processes that were signalled to end, or that may end by themselves. */
const signalled = new WeakSet<ChildProcess>();

export class RealCluster {
  readonly directory: string;
  readonly #options: RealClusterOptions;
  readonly #ports = new Map<string, number>();
  readonly #processes = new Map<string, ChildProcess>();
  /** The processes that crashed: they became ready and then ended without a signal from this class. */
  readonly crashes: string[] = [];

  /** Starts all six storage nodes and the compute node `compute-1`, and waits until they are ready. */
  static async start(options: RealClusterOptions = {}): Promise<RealCluster> {
    const { parent = tmpdir() } = options;
    await mkdir(parent, { recursive: true });
    const cluster = new RealCluster(await mkdtemp(join(parent, 'tidemark-test-')), options);
    for (const name of [...STORAGE_NODES, 'compute-1', 'compute-2'])
      cluster.#ports.set(name, await freePort());
    await cluster.startAll();
    return cluster;
  }

  private constructor(directory: string, options: RealClusterOptions) {
    this.directory = directory;
    this.#options = options;
  }

  url(compute = 'compute-1'): string {
    return `http://${this.addressOf(compute)}`;
  }

  /** Returns HOST:PORT. */
  addressOf(name: string): string {
    return `${this.#placeOf(name).host ?? LOOPBACK}:${this.#port(name)}`;
  }

  dataDirectory(name: StorageNodeName): string {
    return this.#placeOf(name).dataDirectory ?? join(this.directory, name);
  }

  /** Returns the pid of the process that is running now. */
  pid(name: string): number {
    return this.#running(name).pid as number;
  }

  async startAll(): Promise<void> {
    const separate = STORAGE_NODES.filter((name) => !this.#isShared(name));
    await Promise.all([this.#startShared(), ...separate.map((name) => this.startStorage(name))]);
    await this.startCompute();
  }

  /** Starts a storage node that only its own configuration lists. */
  async startSpare(name: StorageNodeName, environment: Readonly<Record<string, string>> = {}): Promise<void> {
    if (!this.#ports.has(name)) this.#ports.set(name, await freePort());
    await this.startStorage(name, environment);
  }

  /** Returns NODE=AZ@HOST:PORT. */
  listEntry(name: StorageNodeName): string {
    return `${name}=${azOf(name)}@${this.addressOf(name)}`;
  }

  async startStorage(
    name: StorageNodeName,
    environment: Readonly<Record<string, string>> = {},
  ): Promise<void> {
    this.#requireSeparate(name);
    await this.#spawn(name, 'storage-node', {
      TIDEMARK_NODE_ID: name,
      TIDEMARK_AZ: azOf(name),
      TIDEMARK_LISTEN: this.addressOf(name),
      TIDEMARK_DATA_DIR: this.dataDirectory(name),
      ...environment,
    });
  }

  /** Its configuration lists the first six storage nodes, and `spares`. */
  async startCompute(name = 'compute-1', spares: readonly StorageNodeName[] = []): Promise<void> {
    const { pgPages, commitTimeoutMs } = this.#options;
    if (!this.#ports.has(name)) this.#ports.set(name, await freePort());
    await this.#spawn(name, 'compute-node', {
      TIDEMARK_COMPUTE_ID: name,
      TIDEMARK_DEFAULT_VOLUME: 'main',
      TIDEMARK_NODES: [...STORAGE_NODES, ...spares].map((node) => this.listEntry(node)).join(),
      TIDEMARK_CACHE_DIR: join(this.directory, 'cache'),
      TIDEMARK_HOST: this.#placeOf(name).host ?? LOOPBACK,
      TIDEMARK_PORT: String(this.#port(name)),
      ...(pgPages === undefined ? {} : { TIDEMARK_PG_PAGES: String(pgPages) }),
      ...(commitTimeoutMs === undefined ? {} : { TIDEMARK_COMMIT_TIMEOUT_MS: String(commitTimeoutMs) }),
    });
  }

  /** Sends the signal. For SIGKILL and SIGTERM, also waits until the process has ended. */
  async signal(name: string, signal: 'SIGKILL' | 'SIGTERM' | 'SIGSTOP' | 'SIGCONT'): Promise<void> {
    const child = this.#running(name);
    const ends = signal === 'SIGKILL' || signal === 'SIGTERM';
    const exited = ends ? once(child, 'exit') : null;
    if (ends) {
      this.#processes.delete(name);
      signalled.add(child);
    }
    child.kill(signal);
    await exited;
  }

  /**
   * Allows the process to end by itself, because it is about to lose its disk or power. It then counts as not
   * running.
   */
  letEnd(name: string): Ending {
    const child = this.#running(name);
    this.#processes.delete(name);
    signalled.add(child);
    const ended = once(child, 'exit').then(() => {});
    const kill = async (): Promise<void> => {
      child.kill('SIGKILL');
      await ended;
    };
    const keep = (): void => {
      if (child.exitCode !== null || child.signalCode !== null)
        this.crashes.push(`${name} (when it need not)`);
      signalled.delete(child);
      this.#processes.set(name, child);
    };
    return { kill, keep, ended };
  }

  async killAll(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((name) => this.signal(name, 'SIGKILL')));
  }

  isRunning(name: string): boolean {
    return this.#processes.has(this.#isShared(name) ? SHARED_PROCESS : name);
  }

  /** Kills all processes, and keeps their data and logs. */
  async stop(): Promise<void> {
    for (const child of this.#processes.values()) child.kill('SIGCONT');
    await this.killAll();
  }

  /** Kills all processes and removes the data. */
  async destroy(): Promise<void> {
    await this.stop();
    await rm(this.directory, { recursive: true, force: true });
  }

  /** Returns what a process wrote to stderr. */
  log(name: string): Promise<string> {
    return readFile(join(this.directory, `${this.#isShared(name) ? SHARED_PROCESS : name}.log`), 'utf8');
  }

  #isShared(name: string): boolean {
    const { separate = STORAGE_NODES } = this.#options;
    return STORAGE_NODES.some((node) => node === name && !separate.includes(node));
  }

  #requireSeparate(name: string): void {
    if (this.#isShared(name)) throw new Error(`${name} shares its process: add it to the option 'separate'`);
  }

  async #startShared(): Promise<void> {
    const names = STORAGE_NODES.filter((name) => this.#isShared(name));
    if (names.length === 0) return;
    if (names.length === 1) throw new Error(`${names[0]} has no other node to share a process with`);
    const environment = { TIDEMARK_NODE_ID: names.join(), TIDEMARK_DATA_DIR: this.directory };
    await this.#spawn(SHARED_PROCESS, 'storage-node', { TIDEMARK_BLOCKING_IO: 'yes', ...environment });
  }

  #running(name: string): ChildProcess {
    this.#requireSeparate(name);
    const child = this.#processes.get(name);
    if (child === undefined || child.exitCode !== null || child.signalCode !== null)
      throw new Error(`${name} does not run`);
    return child;
  }

  #placeOf(name: string): Place {
    return this.#options.placeOf?.(name) ?? {};
  }

  #port(name: string): number {
    const port = this.#ports.get(name);
    if (port === undefined) throw new Error(`no such process: ${name}`);
    return port;
  }

  async #spawn(name: string, command: string, environment: Readonly<Record<string, string>>): Promise<void> {
    const isSpare =
      command === 'storage-node' && name !== SHARED_PROCESS && !STORAGE_NODES.some((node) => node === name);
    const listed = [...STORAGE_NODES, ...(isSpare ? [name as StorageNodeName] : [])];
    const nodes = listed.map((node) => this.listEntry(node)).join(',');
    const main = this.#options.releaseOf?.(name) ?? MAIN;
    const [file, ...args] = [...(this.#placeOf(name).command ?? []), process.execPath, main, command];
    const child = spawn(file as string, args, {
      cwd: this.directory,
      env: {
        ...process.env,
        ...DEFAULT_ENVIRONMENT,
        TIDEMARK_DEADLINE_FACTOR: String(this.#options.deadlineFactor ?? TEST_DEADLINE_FACTOR),
        TIDEMARK_NODES: nodes,
        ...(this.#placeOf(name).host !== undefined && { TIDEMARK_INSECURE: 'yes' }),
        ...environment,
        ...this.#options.environment,
      },
      // The IPC channel makes the child exit when this process ends for any reason.
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
    });
    child.stderr?.pipe(createWriteStream(join(this.directory, `${name}.log`), { flags: 'a' }));
    this.#processes.set(name, child);
    // A node that fails in a shared process is restarted there, instead of ending the process.
    child.on('message', ({ nodeId, notice }: NodeNotice) => {
      if ('error' in notice) this.crashes.push(`${nodeId} (${notice.error.message})`);
    });
    const exited = once(child, 'exit').then(async ([code, signal]) => {
      if (this.#processes.get(name) === child) this.#processes.delete(name);
      throw new Error(`${name} ended (${code ?? signal}) before it was ready:\n${await this.log(name)}`);
    });
    const ready = (async () => {
      for await (const line of createInterface({ input: child.stdout as Readable })) {
        if (line.includes('"failed":[{')) throw new Error(`not every node has started: ${line}`);
        if (line.includes('"ready":true')) return;
      }
      await exited;
    })();
    const late = AbortSignal.timeout(READY_TIMEOUT_MS);
    const timedOut = new Promise<never>((_, reject) => {
      late.addEventListener('abort', () =>
        reject(new Error(`${name} was not ready within ${READY_TIMEOUT_MS} ms`)),
      );
    });
    exited.catch(() => {});
    timedOut.catch(() => {});
    await Promise.race([ready, exited, timedOut]);
    child.stdout?.resume();
    child.once('exit', (code, signal) => {
      if (signalled.has(child)) return;
      this.crashes.push(`${name} (${code ?? signal})`);
    });
  }
}

export function azOf(node: StorageNodeName): string {
  return node.slice(0, 3);
}

/** Searches upwards, because source files and compiled files are at different depths. */
function projectRoot(start: string): string {
  let directory = start;
  while (!existsSync(join(directory, 'package.json'))) directory = dirname(directory);
  return directory;
}
