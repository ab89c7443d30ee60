/**
 * A quorum set holds the voters of one protection group. All code that counts segments uses this class.
 *
 * Only a manifest's members count. The newcomers of a membership change are *learners*: they get every request, but are in
 * no quorum. The writer that completes the change also counts the new six until it has committed them as the members
 * (Aurora paper 2018, section 4.1). A quorum then requires a quorum in *each* set.
 */
import { assert } from '../base/assert.ts';
import type { NodeId } from '../log/lsn.ts';
import { COPIES, READ_QUORUM, WRITE_BLOCKING, WRITE_QUORUM } from './quorum.ts';

/** The members of one PG as a manifest names them (register/values.ts, PgConfig). */
export interface Membership {
  readonly members: readonly NodeId[];
  readonly proposed: readonly NodeId[] | null;
}

export class QuorumSet {
  readonly sets: readonly (readonly NodeId[])[];
  /** The distinct nodes of all sets, starting with those of the first set, and then the learners. */
  readonly nodes: readonly NodeId[];

  static of({ members, proposed }: Membership): QuorumSet {
    return new QuorumSet([members], proposed ?? []);
  }

  constructor(sets: readonly (readonly NodeId[])[], learners: readonly NodeId[] = []) {
    assert(sets.length === 1 || sets.length === 2, `${sets.length} member sets`);
    for (const set of sets) {
      assert(
        new Set(set).size === COPIES,
        `a member set must have ${COPIES} distinct nodes: ${set.join(', ')}`,
      );
    }
    this.sets = sets.map((set) => [...set]);
    this.nodes = [...new Set([...sets.flat(), ...learners])];
  }

  has(node: NodeId): boolean {
    return this.nodes.includes(node);
  }

  /** Returns true if `has` holds for at least four nodes of each set. */
  isWriteQuorum(has: (node: NodeId) => boolean): boolean {
    return this.sets.every((set) => countOf(set, has) >= WRITE_QUORUM);
  }

  /** Returns true if `has` holds for at least three nodes of each set. They intersect every write quorum. */
  isReadQuorum(has: (node: NodeId) => boolean): boolean {
    return this.sets.every((set) => countOf(set, has) >= READ_QUORUM);
  }

  /** Returns true if some set has lost so many nodes that a write quorum is impossible. */
  isWriteBlocked(isLost: (node: NodeId) => boolean): boolean {
    return this.sets.some((set) => countOf(set, isLost) >= WRITE_BLOCKING);
  }

  /** Returns the lowest number of matching nodes in any set. */
  least(has: (node: NodeId) => boolean): number {
    return Math.min(...this.sets.map((set) => countOf(set, has)));
  }

  /** The highest value that a write quorum has reached. */
  reachedByWriteQuorum(reachedOf: (node: NodeId) => number): number {
    return this.#reachedBy(WRITE_QUORUM, reachedOf);
  }

  /** The highest value that a read quorum has reached. */
  reachedByReadQuorum(reachedOf: (node: NodeId) => number): number {
    return this.#reachedBy(READ_QUORUM, reachedOf);
  }

  #reachedBy(quorum: number, reachedOf: (node: NodeId) => number): number {
    let reached = Number.POSITIVE_INFINITY;
    for (const set of this.sets) reached = Math.min(reached, nthHighest(set, quorum, reachedOf));
    return reached;
  }
}

function countOf(set: readonly NodeId[], has: (node: NodeId) => boolean): number {
  let count = 0;
  for (const node of set) if (has(node)) count += 1;
  return count;
}

function nthHighest(set: readonly NodeId[], n: number, reachedOf: (node: NodeId) => number): number {
  const values = set.map(reachedOf).sort((a, b) => b - a);
  return values[n - 1] as number;
}
