/**
 * How many of the six storage nodes that keep the cluster's metadata respond. No volume can be opened
 * without their quorum. Heartbeats cover only open volumes, so an idle compute node would otherwise not
 * notice an outage.
 */
import type { Timer, Timers } from '../../src/env/env.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { READ_QUORUM, WRITE_QUORUM } from '../../src/quorum/quorum.ts';
import type { PartitionWatch } from '../volumes/partitions/partition-watch.ts';
import { acceptorsOf, type RegisterMembers } from '../cluster/metadata-nodes.ts';

const PROBE_INTERVAL_MS = 2_000;
/** One slow response on a busy machine is not an outage. */
const MAX_FAILURES = 2;

export class StorageProbe {
  /** It runs as long as the probe, whose requests carry its reports. */
  readonly partitions: PartitionWatch;
  /** Consecutive failures, by node. */
  readonly #failures = new Map<NodeId, number>();
  /** The nodes that respond, but do not vote before they have copied the metadata. */
  readonly #copying = new Set<NodeId>();
  readonly #members: RegisterMembers;
  readonly #timer: Timer;

  constructor(partitions: PartitionWatch, members: RegisterMembers, timers: Timers) {
    this.#members = members;
    this.partitions = partitions;
    partitions.start();
    const probe = async (node: NodeId): Promise<void> => {
      const reply = await partitions.exchange(node);
      this.#failures.set(node, reply?.refusal === null ? 0 : (this.#failures.get(node) ?? 0) + 1);
      if (reply?.isCopyingMetadata) this.#copying.add(node);
      else this.#copying.delete(node);
    };
    this.#timer = timers.every(PROBE_INTERVAL_MS, () => {
      // A node that has lost its seat is no longer asked, so nothing else would clear its mark.
      for (const node of partitions.hungDisks)
        if (!this.#nodes.includes(node)) partitions.hungDisks.delete(node);
      for (const node of this.#nodes) void probe(node);
    });
  }

  get hungDisks(): ReadonlySet<NodeId> {
    return this.partitions.hungDisks;
  }

  get reachable(): number {
    return this.#nodes.filter((node) => (this.#failures.get(node) ?? 0) < MAX_FAILURES).length;
  }

  get hasWriteQuorum(): boolean {
    const idle = this.#nodes.filter((node) => this.hungDisks.has(node) || this.#copying.has(node));
    return this.reachable - idle.length >= WRITE_QUORUM;
  }

  /** Why a load balancer should avoid this compute node, or null. With a read quorum, it stays unless another can do more. */
  get outage(): string | null {
    const { reachable } = this;
    return reachable >= READ_QUORUM
      ? this.partitions.withdrawal
      : `only ${reachable} of ${this.#nodes.length} storage nodes respond`;
  }

  get #nodes(): readonly NodeId[] {
    return acceptorsOf(this.#members).members;
  }

  close(): void {
    this.#timer.cancel();
    this.partitions.stop();
  }
}
