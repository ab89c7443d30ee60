/**
 * Runs several storage nodes in one process. They wake up together and share code and heap, which takes less
 * time and half the memory. Each has its own directory, journal, port and log lines. A node that can no
 * longer trust its data is shut down and restarted on its own, as a separate process would be, while the
 * others keep running. A process failure stops all of them, so only nodes of one zone should share a process.
 */
import { RestartPauses, startWhenFree } from '../src/adapters/restarts.ts';
import { nodeTimers } from '../src/adapters/timers.ts';
import { within } from '../src/adapters/within.ts';
import type { NodeId } from '../src/log/lsn.ts';
import { keepHeapSmall } from './memory.ts';
import type { RunningStorageNode } from './start.ts';

export interface NodeToHost {
  readonly nodeId: NodeId;
  /** Starts the node. `onFatal` is as in StorageNodeConfig. */
  readonly start: (onFatal: (error: Error) => void) => Promise<RunningStorageNode>;
  readonly onEvent: (event: HostedNodeEvent) => void;
}

export type HostedNodeEvent =
  /** The node failed (`ended`) or could not be started (`not-started`). */
  | {
      readonly kind: 'ended' | 'not-started';
      readonly error: Error;
      readonly restartInMs: number;
    }
  | { readonly kind: 'restarted' };

interface StorageNodeHost {
  readonly running: readonly RunningStorageNode[];
  /** The nodes whose first start failed. They are retried. */
  readonly failed: readonly { readonly nodeId: NodeId; readonly error: Error }[];
  /** Closes every node with its own `close`. */
  close(): Promise<void>;
}

/** Starts the nodes. If none can start, rejects with the error of the first. */
export async function hostStorageNodes(nodes: readonly NodeToHost[]): Promise<StorageNodeHost> {
  keepHeapSmall();
  const hosted = nodes.map((node) => new HostedNode(node));
  const begun = await Promise.all(hosted.map((node) => node.begin()));
  const running = begun.flatMap((state) => (state.isUp ? [state.node] : []));
  const failed = begun.flatMap((state, i) =>
    state.isUp ? [] : [{ nodeId: nodes[i]!.nodeId, error: state.error }],
  );
  if (running.length === 0) throw failed[0]!.error;
  const ended = hosted.map((node, i) => node.keepRunning(begun[i]!));
  return {
    running,
    failed,
    close: async () => {
      for (const node of hosted) node.letEnd();
      // Wait for every node first, so that one failed close does not cut the others short.
      await Promise.allSettled(ended);
      await Promise.all(ended);
    },
  };
}

type State =
  | {
      readonly isUp: true;
      readonly node: RunningStorageNode;
      readonly startedMs: number;
      readonly failed: Promise<Error>;
    }
  /** `ranMs` is null if the node did not start. */
  | { readonly isUp: false; readonly error: Error; readonly ranMs: number | null };

class HostedNode {
  readonly #node: NodeToHost;
  readonly #pauses = new RestartPauses();
  readonly #toEnd: Promise<null>;
  #isToEnd = false;
  #end: (nothing: null) => void = () => undefined;

  constructor(node: NodeToHost) {
    this.#node = node;
    this.#toEnd = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  /** Starts the node for the first time. */
  begin(): Promise<State> {
    return this.#start((start) => startWhenFree(start, () => true));
  }

  /** Restarts the node after each failure. Resolves when it has been closed, after `letEnd`. */
  async keepRunning(first: State): Promise<void> {
    let state = first;
    while (!this.#isToEnd) {
      state = state.isUp ? await this.#untilItFails(state) : await this.#startAgain(state);
    }
    if (state.isUp) await state.node.close();
  }

  letEnd(): void {
    this.#isToEnd = true;
    this.#end(null);
  }

  async #untilItFails(state: Extract<State, { isUp: true }>): Promise<State> {
    const error = await Promise.race([state.failed, this.#toEnd]);
    if (error === null) return state;
    const ranMs = performance.now() - state.startedMs;
    // A node that fails to close keeps its files locked, and the next start reports that.
    await state.node.close().catch(() => undefined);
    return { isUp: false, error, ranMs };
  }

  async #startAgain(state: Extract<State, { isUp: false }>): Promise<State> {
    const { error, ranMs } = state;
    const restartInMs = this.#pauses.next(ranMs ?? 0);
    this.#node.onEvent({ kind: ranMs === null ? 'not-started' : 'ended', error, restartInMs });
    await within<unknown>(nodeTimers, restartInMs, this.#toEnd, null);
    if (this.#isToEnd) return state;
    const next = await this.#start((start) => start());
    if (next.isUp) this.#node.onEvent({ kind: 'restarted' });
    return next;
  }

  async #start(
    how: (start: () => Promise<RunningStorageNode>) => Promise<RunningStorageNode>,
  ): Promise<State> {
    let onFatal: (error: Error) => void = () => undefined;
    const failed = new Promise<Error>((resolve) => {
      onFatal = resolve;
    });
    try {
      const node = await how(() => this.#node.start(onFatal));
      return { isUp: true, node, startedMs: performance.now(), failed };
    } catch (cause) {
      return { isUp: false, error: cause as Error, ranMs: null };
    }
  }
}
