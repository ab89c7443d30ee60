/**
 * Decides from the crash vectors of all storage nodes which of their incarnations may vote.
 *
 * Invariants
 * 1. An incarnation is outdated while the vector of another node of its cluster has a later one.
 * 2. A vector only grows, so replies may arrive in any order. It is replaced when its node has a new incarnation, so
 *    that the numbers of a cluster that was restored from older disks become valid again.
 * 3. One incarnation of a node has admitted votes. `onOutdated` withdraws them before a vote is admitted that shows a
 *    successor, or that comes from another incarnation.
 *
 * In the model (test/model/votes.ts), `admit` is the step Vote.
 */
import { isLaterIncarnation } from '../../src/log/incarnation.ts';
import type { NodeId } from '../../src/log/lsn.ts';
import { type CrashVector, decodeCrashVector } from '../../src/messages/crash-vector.ts';
import { sameBytes } from '../../src/register/bytes.ts';

export class KnownIncarnations {
  readonly #vectors = new Map<NodeId, CrashVector>();
  /** The last admitted vote of each node. Nearly every vote has the same vector, and needs no decoding. */
  readonly #admitted = new Map<NodeId, { readonly bytes: Uint8Array; readonly incarnation: string }>();
  readonly #onOutdated: (node: NodeId) => void;

  constructor(onOutdated: (node: NodeId) => void) {
    this.#onOutdated = onOutdated;
  }

  /** Takes in the vector of a vote. Returns false if the vote must be discarded. */
  admit(voter: NodeId, bytes: Uint8Array): boolean {
    const last = this.#admitted.get(voter);
    if (last !== undefined && sameBytes(last.bytes, bytes)) return true;
    const { clusterId, incarnations: vector } = decodeCrashVector(bytes);
    const incarnation = vector.get(voter) ?? '';
    const before = this.#vectors.get(voter)?.incarnations;
    for (const [node, known] of before?.get(voter) === incarnation ? before : [])
      if (isLaterIncarnation(known, vector.get(node) ?? '')) vector.set(node, known);
    this.#vectors.set(voter, { clusterId, incarnations: vector });
    for (const [node, { incarnation: earlier }] of this.#admitted) {
      if (node === voter ? earlier === incarnation : !this.#isOutdated(node, earlier)) continue;
      this.#admitted.delete(node);
      this.#onOutdated(node);
    }
    if (this.#isOutdated(voter, incarnation)) return false;
    // The bytes may be a view of a large message.
    this.#admitted.set(voter, { bytes: Uint8Array.from(bytes), incarnation });
    return true;
  }

  #isOutdated(node: NodeId, incarnation: string): boolean {
    const own = this.#vectors.get(node);
    for (const { clusterId, incarnations } of this.#vectors.values())
      if (clusterId === own?.clusterId && isLaterIncarnation(incarnations.get(node) ?? '', incarnation))
        return true;
    return false;
  }
}
