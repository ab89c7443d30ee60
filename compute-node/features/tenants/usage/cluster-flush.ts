/** Makes all compute nodes flush before a read. Readers then see only stored usage, which no crash can take back. */
import type { Timers } from '../../../../src/env/env.ts';
import type { ComputeNodeEntry } from '../../../../src/register/values.ts';
import { nameOfIncarnation } from '../../../cluster/incarnation.ts';
import { withinDeadline } from '../../../cluster/io/pause.ts';

export interface UsageCompleteness {
  /** False if a compute node may have usage that the response lacks. */
  readonly isComplete: boolean;
  /** The compute nodes that did not confirm in time that their usage is stored. */
  readonly missingNodes: readonly string[];
}

export interface ClusterFlushOptions {
  readonly incarnation: string;
  readonly timers: Timers;
  readonly others: () => Promise<readonly ComputeNodeEntry[]>;
  readonly flushHere: (name: string | null) => Promise<boolean>;
  /** Rejects if the node does not respond. */
  readonly flushAt: (node: ComputeNodeEntry, name: string | null) => Promise<boolean>;
}

/** How long a read waits for a node whose last request has failed. */
const SILENT_WAIT_MS = 100;

export class ClusterFlush {
  readonly #options: ClusterFlushOptions;
  /** The nodes whose last request has failed. Each gets one request at a time. */
  readonly #silent = new Map<string, 'asked' | 'idle'>();

  constructor(options: ClusterFlushOptions) {
    this.#options = options;
  }

  /** A null `name` means all volumes. Rejects with NO_QUORUM. */
  async run(name: string | null, timeoutMs: number): Promise<UsageCompleteness> {
    const { timers, flushHere, incarnation } = this.#options;
    const here = withinDeadline(timers, timeoutMs, flushHere(name), false);
    const others = await this.#options.others();
    const ids = [incarnation, ...others.map((node) => node.incarnation)];
    for (const id of this.#silent.keys()) if (!ids.includes(id)) this.#silent.delete(id);
    const flushed = await Promise.all([here, ...others.map((node) => this.#request(node, name, timeoutMs))]);
    const missingNodes = ids.filter((_, i) => !flushed[i]).map(nameOfIncarnation);
    return { isComplete: missingNodes.length === 0, missingNodes };
  }

  async #request(node: ComputeNodeEntry, name: string | null, timeoutMs: number): Promise<boolean> {
    const { timers, flushAt } = this.#options;
    const state = this.#silent.get(node.incarnation);
    if (state === 'asked') return false;
    if (state === 'idle') this.#silent.set(node.incarnation, 'asked');
    const flushed = flushAt(node, name).then(
      (isFlushed) => {
        this.#silent.delete(node.incarnation);
        return isFlushed;
      },
      () => {
        this.#silent.set(node.incarnation, 'idle');
        return false;
      },
    );
    return withinDeadline(timers, state === 'idle' ? SILENT_WAIT_MS : timeoutMs, flushed, false);
  }
}
