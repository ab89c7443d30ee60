/**
 * Lets several applications share the storage nodes of a directory. The first one starts them in a keeper
 * process that can outlive it. If `tidemark up` already runs a cluster there, the application joins that one
 * and restarts its storage nodes when `up` stops.
 */
import { spawn } from 'node:child_process';
import type { Socket } from 'node:net';
import { resolve as resolvePath } from 'node:path';
import { createInterface } from 'node:readline';
import { withoutNodeFlags } from '../../src/adapters/node-flags.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { errorOf } from './child.ts';
import {
  connectToKeeper,
  readEndpoint,
  sendGoodbye,
  KEEPER_POLL_MS,
  KEEPER_TIMEOUT_MS,
} from './keeper-protocol.ts';
import { readNodes } from './layout.ts';
import { ownerOf } from './lock.ts';
import { parseReadyLine } from './ready-line.ts';

const JOIN_AGAIN_MS = 1_000;

interface SharedDirectoryOptions {
  readonly directory: string;
  readonly storageProcesses?: number | undefined;
  readonly commandPath: string;
  readonly env: Readonly<Record<string, string | undefined>>;
}

interface DirectoryCluster {
  readonly nodes: readonly ClusterNode[];
  /** The name in the lock file (lock.ts). */
  readonly clusterName: string | undefined;
}

export interface SharedDirectory extends DirectoryCluster {
  /** Leaves the directory. If this was its last user, it resolves after the storage nodes have stopped. */
  leave(): Promise<void>;
}

/**
 * The result of joining. `keeper` is the connection to the keeper, or null if `tidemark up` runs the nodes.
 */
interface Joined extends DirectoryCluster {
  readonly keeper: Socket | null;
}

export async function shareDirectory(options: SharedDirectoryOptions): Promise<SharedDirectory> {
  return new KeptDirectory(options, await join(options));
}

/** Starts the storage nodes again when the process that runs them ends, be it a keeper or `tidemark up`. */
class KeptDirectory implements SharedDirectory {
  readonly nodes: readonly ClusterNode[];
  readonly clusterName: string | undefined;
  readonly #options: SharedDirectoryOptions;
  /**
   * True if the directory belongs to `tidemark up`, which must be able to restart while this application
   * runs.
   */
  readonly #yieldsToUp: boolean;
  #keeper: Socket | null = null;
  #isLeaving = false;
  #joining: Promise<void> = Promise.resolve();

  constructor(options: SharedDirectoryOptions, { nodes, clusterName, keeper }: Joined) {
    this.#options = options;
    this.nodes = nodes;
    this.clusterName = clusterName;
    this.#yieldsToUp = keeper === null;
    this.#stayWith(keeper);
  }

  async leave(): Promise<void> {
    this.#isLeaving = true;
    await this.#joining;
    if (this.#keeper !== null) await sendGoodbye(this.#keeper);
  }

  #stayWith(keeper: Socket | null): void {
    this.#keeper = keeper;
    if (keeper === null) {
      // `tidemark up` has no connection whose closing could be watched, so its lock is polled.
      this.#joinAgainIn(JOIN_AGAIN_MS);
      return;
    }
    keeper.once('close', () => this.#joinAgainIn(this.#yieldsToUp ? JOIN_AGAIN_MS : 0));
  }

  #joinAgainIn(delayMs: number): void {
    void pause(delayMs).then(() => {
      if (this.#isLeaving) return;
      this.#joining = join(this.#options, this.#yieldsToUp).then(
        ({ keeper }) => this.#stayWith(keeper),
        // The application's calls report that no storage node responds, and the nodes' logs say why.
        () => this.#joinAgainIn(JOIN_AGAIN_MS),
      );
    });
  }
}

async function join(options: SharedDirectoryOptions, yieldsToUp = false): Promise<Joined> {
  const directory = resolvePath(options.directory);
  const untilMs = performance.now() + KEEPER_TIMEOUT_MS;
  for (;;) {
    const endpoint = readEndpoint(directory);
    const keeper = endpoint === null ? null : await connectToKeeper(endpoint, yieldsToUp);
    if (endpoint !== null && keeper !== null)
      return { nodes: endpoint.nodes, clusterName: endpoint.clusterName, keeper };
    const primary = ownerOf(directory);
    if (primary === null) {
      await startKeeper({ ...options, directory });
    } else if (!primary.isForPrograms) {
      return { nodes: nodesOf(directory), clusterName: primary.clusterName, keeper: null };
    } else if (performance.now() >= untilMs) {
      throw new TidemarkError(
        'IN_USE',
        `timed out waiting for process ${primary.pid} to start or stop the cluster in ${directory}`,
        {
          nextStep: 'Check the logs in logs/, or stop that process.',
        },
      );
    } else {
      await pause(KEEPER_POLL_MS);
    }
  }
}

/** Sleeps without keeping the process alive, which only a pending client call does. */
function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms).unref());
}

function nodesOf(directory: string): readonly ClusterNode[] {
  return readNodes(directory).map(({ nodeId, az, port }) => ({
    nodeId: nodeId as NodeId,
    az,
    address: `127.0.0.1:${port}`,
  }));
}

/** Starts a keeper. Resolves when its storage nodes are ready, or if another process took the lock first. */
async function startKeeper({
  directory,
  storageProcesses,
  commandPath,
  env,
}: SharedDirectoryOptions): Promise<void> {
  const args = [
    commandPath,
    'keep-storage',
    `--data=${directory}`,
    ...(storageProcesses === undefined ? [] : [`--storage-processes=${storageProcesses}`]),
  ];
  const child = spawn(process.execPath, args, {
    detached: true,
    stdio: ['ignore', 'pipe', 'ignore'],
    env: withoutNodeFlags(env),
  });
  // See pause().
  child.unref();
  (child.stdout as Socket).unref();
  const lines = createInterface({ input: child.stdout });
  const line = await new Promise<string | null>((resolve) => {
    lines.once('line', resolve);
    child.once('error', () => resolve(null));
    // The exit of a process can be reported before its last output.
    lines.once('close', () => resolve(null));
  });
  child.stdout.destroy();
  const output = line === null ? null : parseReadyLine(line);
  if (output?.ready === true) return;
  if (output?.ready === false && output.error.code === 'IN_USE') return;
  if (output?.ready === false) throw errorOf(output.error);
  throw new TidemarkError(
    'UNAVAILABLE',
    `the process that runs the storage nodes of ${directory} exited during startup`,
    {
      nextStep: 'Check the logs in logs/ in that directory.',
    },
  );
}
