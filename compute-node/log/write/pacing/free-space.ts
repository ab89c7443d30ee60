/**
 * Tracks from heartbeats whether enough storage nodes have free disk space. Compaction makes free space
 * fluctuate, so writers wait out a shortage that lasts only seconds.
 */
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { DiskSpace } from '../../../../src/messages/status.ts';
import type { QuorumSet } from '../../../../src/quorum/quorum-set.ts';

/** This time spans two or three readings of the disk (storage-node/driver/gauges.ts). */
const PERSISTENT_AFTER_MS = 5_000;

export class FreeSpace {
  readonly shortages = new Map<NodeId, DiskSpace>();
  #outSinceMs: number | null = null;
  #isForLong = false;

  /** Records a node's shortage. `shortage` is null if the node has enough space or its state is unknown. */
  note(node: NodeId, shortage: DiskSpace | null): void {
    if (shortage === null) this.shortages.delete(node);
    else this.shortages.set(node, shortage);
  }

  /**
   * Checks the `quorums` of all PGs. One blocked PG blocks the volume, because neither its records nor any
   * later ones could become durable.
   */
  update(quorums: Iterable<QuorumSet>, nowMs: number): void {
    const isOut = this.shortages.size > 0 && this.#isBlocked(quorums);
    this.#outSinceMs = isOut ? (this.#outSinceMs ?? nowMs) : null;
    this.#isForLong = this.#outSinceMs !== null && nowMs - this.#outSinceMs >= PERSISTENT_AFTER_MS;
  }

  get isOut(): boolean {
    return this.#outSinceMs !== null;
  }

  /** True if the shortage has persisted, so an operator must free space. */
  get isPersistent(): boolean {
    return this.#isForLong;
  }

  #isBlocked(quorums: Iterable<QuorumSet>): boolean {
    for (const quorum of quorums) if (quorum.isWriteBlocked((node) => this.shortages.has(node))) return true;
    return false;
  }
}
