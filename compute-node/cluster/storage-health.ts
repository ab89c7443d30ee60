/**
 * A compute node's one view of the storage nodes' health. Repairs, readiness and the metrics read it, each with its own
 * thresholds. It has two kinds of evidence:
 *
 * - A node is *silent* while it owes the answer to a heartbeat, or is disconnected. An answer waits for the node's journal, so a
 *   hung disk is as silent as a lost machine. The time is counted in ticks, so a pause of this process makes no node seem silent.
 * - A node is *failing* while the requests for its status fail. Those do not wait for its disk.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { mayVoteOnMetadata } from '../../src/messages/voting.ts';
import { WRITE_QUORUM } from '../../src/quorum/quorum.ts';

/** One slow moment on a busy machine is not an outage, so a node is unreachable only after failures this far apart. */
const UNREACHABLE_MS = 1_500;

interface NodeHealth {
  /** Only an answer to a heartbeat resets it. */
  silentMs: number;
  /** True if a heartbeat was sent on the current stream since the last answer. */
  isAwaited: boolean;
  /** Null if the last request failed, or none was made. */
  status: StatusReply | null;
  /** The times of the first and the latest failure since the last status. */
  failing: { readonly sinceMs: number; readonly atMs: number } | null;
}

export class StorageHealth {
  readonly #nodes = new Map<NodeId, NodeHealth>();

  forget(node: NodeId): void {
    this.#nodes.delete(node);
  }

  onHeartbeatSent(node: NodeId): void {
    this.#of(node).isAwaited = true;
  }

  /** A new connection also starts afresh. */
  onHeartbeatAnswered(node: NodeId): void {
    const health = this.#of(node);
    health.silentMs = 0;
    health.isAwaited = false;
  }

  onStreamDown(node: NodeId): void {
    this.#of(node).isAwaited = false;
  }

  onTick(node: NodeId, intervalMs: number, isConnected: boolean): void {
    const health = this.#of(node);
    if (health.isAwaited || !isConnected) health.silentMs += intervalMs;
  }

  /** Takes the result of asking the nodes for their status. `statuses` has those that responded. */
  onStatuses(asked: Iterable<NodeId>, statuses: ReadonlyMap<NodeId, StatusReply>, nowMs: number): void {
    for (const node of asked) {
      const health = this.#of(node);
      health.status = statuses.get(node) ?? null;
      health.failing =
        health.status === null ? { sinceMs: health.failing?.sinceMs ?? nowMs, atMs: nowMs } : null;
    }
  }

  owesAnswer(node: NodeId): boolean {
    return this.#nodes.get(node)?.isAwaited === true;
  }

  silentFor(durationMs: number): ReadonlySet<NodeId> {
    return new Set(
      [...this.#nodes].filter(([, { silentMs }]) => silentMs >= durationMs).map(([node]) => node),
    );
  }

  /** Returns for how long the node has been failing, counted from `fromMs` at the earliest, or null if it is not. */
  failingMs(node: NodeId, fromMs: number, nowMs: number): number | null {
    const failing = this.#nodes.get(node)?.failing ?? null;
    return failing === null ? null : nowMs - Math.max(failing.sinceMs, fromMs);
  }

  reachable(nodes: readonly NodeId[]): readonly NodeId[] {
    return nodes.filter((node) => {
      const failing = this.#nodes.get(node)?.failing ?? null;
      return failing === null || failing.atMs - failing.sinceMs < UNREACHABLE_MS;
    });
  }

  /** Such a node may still answer an empty heartbeat. */
  withHungDisks(nodes: readonly NodeId[]): readonly NodeId[] {
    return nodes.filter((node) => this.#nodes.get(node)?.status?.diskHungMs);
  }

  /** Returns true if four of the metadata nodes are reachable, vote, and have not been silent for `stalledMs`. */
  hasWriteQuorum(seats: readonly NodeId[], stalledMs: number): boolean {
    const voting = this.reachable(seats).filter((node) => {
      const { silentMs = 0, status = null } = this.#nodes.get(node) ?? {};
      return silentMs < stalledMs && (status === null || mayVoteOnMetadata(status));
    });
    return voting.length >= WRITE_QUORUM;
  }

  #of(node: NodeId): NodeHealth {
    return this.#nodes.getOrInsertComputed(node, () => ({
      silentMs: 0,
      isAwaited: false,
      status: null,
      failing: null,
    }));
  }
}
