/**
 * Carries the storage nodes' progress numbers from the replies to heartbeats into the next heartbeats. The nodes would
 * otherwise call each other twice a second while they take records (storage-node/core/recovery/progress-pace.ts).
 *
 * Invariant: a number goes only to the peers for which its node has offered it.
 */
import type { NodeId } from '../../src/log/lsn.ts';
import type { HeartbeatReply, HeartbeatRequest, RelayedProgress } from '../../src/messages/heartbeats.ts';

/** On the first beat after an append, a node offers its number. Its peers store it on the second, and it learns that on the third. */
const BEATS_AFTER_APPEND = 3;

export class ProgressRelay {
  /** The entries that wait for each node's next beat, by the peer that has offered them. */
  readonly #waiting = new Map<NodeId, Map<NodeId, RelayedProgress>>();
  #beatsLeft = 0;

  /** True while the next beat must reach every node. */
  get isActive(): boolean {
    return this.#beatsLeft > 0;
  }

  onAppend(): void {
    this.#beatsLeft = BEATS_AFTER_APPEND;
  }

  afterBeat(): void {
    if (this.#beatsLeft > 0) this.#beatsLeft -= 1;
  }

  /** Returns the relay's part of a beat's heartbeat. */
  takeFor(node: NodeId): Pick<HeartbeatRequest, 'relays' | 'progress'> {
    const progress = [...(this.#waiting.get(node)?.values() ?? [])];
    this.#waiting.delete(node);
    return { relays: true, progress };
  }

  onReply(nodeId: NodeId, { incarnation, progress }: HeartbeatReply): void {
    if (progress == null) return;
    for (const { nodeId: peer, remembered } of progress.peers) {
      const entries = this.#waiting.getOrInsertComputed(peer, () => new Map());
      entries.set(nodeId, { nodeId, incarnation, number: progress.number, remembered });
    }
  }
}
