/**
 * Maintains the registry of compute nodes. Each node registers at startup, renews its entry periodically and
 * removes it on shutdown. The registry only lists candidates: a caller must contact a node to know that it is
 * alive.
 *
 * Invariant: an entry that may have been copied with the disks of another cluster is listed without its URL.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import { decodeComputeNodes, encodeComputeNodes } from '../../../src/register/codec.ts';
import type { ComputeNodeEntry } from '../../../src/register/values.ts';
import { nameOfIncarnation } from '../incarnation.ts';
import { callComputeNode, type NodeRequest } from './compute-node-request.ts';
import type { Runtime } from './environment.ts';
import { withinDeadline } from './pause.ts';
import type { Registers } from './registers.ts';
import type { RegisterMembers } from '../metadata-nodes.ts';

const KEY = 'retention/compute-nodes';
const ENTER_INTERVAL_MS = 60_000;
/** An entry expires if it is not renewed for this long. */
const FORGOTTEN_AFTER_MICROS = 5 * 60_000_000;
/** Deregistering only saves other nodes a request, so shutdown waits no longer than this for a quorum. */
const LEAVE_TIMEOUT_MS = 3_000;
/** How long the list is cached. Callers use it only to choose which nodes to contact. */
const LIST_AGE_MS = 2_000;

interface ComputeNodesOptions extends Runtime {
  readonly self: Omit<ComputeNodeEntry, 'seenAtMicros'>;
  readonly registers: Pick<Registers, 'change' | 'read'>;
  /** The nodes that keep the register. */
  readonly members: RegisterMembers;
  /** See status/storage-start.ts. */
  readonly storageStart: { before(wantedMicros: number): Promise<number> };
  /** Returns true if the node's peer reports reach this cluster's storage nodes. */
  readonly isReporting: (incarnation: string) => boolean;
}

/** A node's place among the `count` registered nodes, counted from 0. */
export interface NodePosition {
  readonly rank: number;
  readonly count: number;
}

export class ComputeNodes {
  readonly #options: ComputeNodesOptions;
  readonly #timer: Timer;
  #listed: { readonly atMs: number; readonly nodes: Promise<readonly ComputeNodeEntry[]> } | null = null;
  #hasLeft = false;

  constructor(options: ComputeNodesOptions) {
    this.#options = options;
    this.#timer = options.timers.every(ENTER_INTERVAL_MS, () => void this.enter());
  }

  /** Registers this node. A failure is only logged, because other nodes still find this one on contact. */
  async enter(): Promise<void> {
    const { self, clock } = this.#options;
    if (this.#hasLeft) return;
    const seenAtMicros = clock.now().wallMicros;
    await this.#change((others) => [...others, { ...self, seenAtMicros }], seenAtMicros);
  }

  /** Deregisters this node. Returns false if too few storage nodes confirmed the change in time. */
  async leave(): Promise<boolean> {
    if (this.#hasLeft) return true;
    this.#hasLeft = true;
    this.#timer.cancel();
    const { clock, timers } = this.#options;
    const leaving = this.#change((others) => others, clock.now().wallMicros);
    return withinDeadline(timers, LEAVE_TIMEOUT_MS, leaving, false);
  }

  /**
   * Removes the entries of a compute node that is gone for good, which would otherwise take minutes to expire. Returns
   * false if it has none. Rejects with IN_USE while a node of that name runs, and with NO_QUORUM.
   */
  async forget(name: string): Promise<boolean> {
    const { self, registers, members, clock, isReporting } = this.#options;
    const isNamed = ({ incarnation }: { readonly incarnation: string }): boolean =>
      nameOfIncarnation(incarnation) === name;
    const entries = (await this.#registered(0)).filter(isNamed);
    if (isNamed(self) || entries.some(({ incarnation }) => isReporting(incarnation))) {
      throw new TidemarkError('IN_USE', `compute node ${name} is running`, {
        nextStep: 'Stop it, which takes it off the list. If it has only just died, retry in ten seconds.',
      });
    }
    if (entries.length === 0) return false;
    const gone = entries.map(({ incarnation }) => incarnation);
    await registers.change(KEY, members, (current) =>
      encodeComputeNodes(
        recent(current, clock.now().wallMicros).filter(({ incarnation }) => !gone.includes(incarnation)),
      ),
    );
    this.#listed = null;
    return true;
  }

  /** Returns the other registered compute nodes. Rejects with NO_QUORUM. */
  async others(maxAgeMs = LIST_AGE_MS): Promise<readonly ComputeNodeEntry[]> {
    const { storageStart, isReporting } = this.#options;
    const others = await this.#registered(maxAgeMs);
    const unproven = others.filter(({ incarnation }) => !isReporting(incarnation));
    if (unproven.length === 0) return others;
    // A copy's processes all start after the images were taken, and the original's nodes never renew an entry in it.
    const sinceMicros = await storageStart.before(Math.min(...unproven.map((node) => node.seenAtMicros)));
    return others.map((node) =>
      unproven.includes(node) && node.seenAtMicros < sinceMicros ? { ...node, url: '' } : node,
    );
  }

  /** Returns true if a URL that was stored for the node at that time may be of another cluster. */
  async mayBeCopied(incarnation: string, storedAtMicros: number): Promise<boolean> {
    if ((await this.#options.storageStart.before(storedAtMicros)) <= storedAtMicros) return false;
    return !(await this.others()).some((node) => node.incarnation === incarnation && node.url !== '');
  }

  async #registered(maxAgeMs = LIST_AGE_MS): Promise<readonly ComputeNodeEntry[]> {
    const nowMs = this.#options.clock.now().monotonicMs;
    if (this.#listed === null || nowMs - this.#listed.atMs >= maxAgeMs) {
      this.#listed = { atMs: nowMs, nodes: this.#read() };
      this.#listed.nodes.catch(() => {
        this.#listed = null;
      });
    }
    const { incarnation } = this.#options.self;
    return (await this.#listed.nodes).filter((node) => node.incarnation !== incarnation);
  }

  /** Lets the nodes take turns at work that any of them can do. Rejects with NO_QUORUM. */
  async position(): Promise<NodePosition> {
    const others = await this.#registered();
    return {
      rank: others.filter(({ url }) => url < this.#options.self.url).length,
      count: others.length + 1,
    };
  }

  /** Returns the other compute nodes with this label, or null if this node has it. */
  async labelled(wanted: string): Promise<readonly ComputeNodeEntry[] | null> {
    if (this.#options.self.label === wanted) return null;
    return (await this.others()).filter(({ label, url }) => label === wanted && url !== '');
  }

  /** Sends a request to all other compute nodes. The request must not make them query further nodes. */
  async requestFromOthers(request: NodeRequest): Promise<readonly PromiseSettledResult<unknown>[]> {
    const others = await this.others();
    return Promise.allSettled(
      others.map(({ incarnation, url }) => callComputeNode({ computeId: incarnation, url }, request)),
    );
  }

  async #read(): Promise<readonly ComputeNodeEntry[]> {
    const { registers, members, clock } = this.#options;
    const { value } = await registers.read(KEY, members);
    return recent(value, clock.now().wallMicros);
  }

  async #change(
    change: (others: readonly ComputeNodeEntry[]) => readonly ComputeNodeEntry[],
    nowMicros: number,
  ): Promise<boolean> {
    const { self, registers, members, logger } = this.#options;
    try {
      await registers.change(KEY, members, (current) => {
        // An earlier incarnation at the same address must have ended, because this process has its port.
        const others = recent(current, nowMicros).filter(
          ({ incarnation, url }) => incarnation !== self.incarnation && url !== self.url,
        );
        return encodeComputeNodes(change(others));
      });
      return true;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'could not update the list of compute nodes; will retry', { error });
      return false;
    }
  }
}

/** An entry from the future counts as renewed now. The next change stores that, so the entry expires like any other. */
function recent(value: Uint8Array | null, nowMicros: number): readonly ComputeNodeEntry[] {
  if (value === null) return [];
  return decodeComputeNodes(value)
    .filter(({ seenAtMicros }) => nowMicros - seenAtMicros < FORGOTTEN_AFTER_MICROS)
    .map((entry) => ({ ...entry, seenAtMicros: Math.min(entry.seenAtMicros, nowMicros) }));
}
