/**
 * Computes the PGCL of one protection group from the SCLs that its segments report.
 *
 * Invariants
 * 1. PGCL never regresses. It advances to an LSN only when the current incarnations of a write quorum (in
 *    each member set) report at least that LSN.
 * 2. When a member's incarnation changes, its earlier reports stop counting, because the restart may have
 *    lost what it acknowledged. A late report from an earlier incarnation is ignored, even if that
 *    incarnation was never seen before: the counters give the order.
 * 3. A segment that is not hydrated lacks history below its reported SCL, so it does not count.
 */
import { incarnationCounter } from '../log/incarnation.ts';
import { NO_LSN, type Lsn, type NodeId } from '../log/lsn.ts';
import type { QuorumSet } from './quorum-set.ts';

interface Member {
  incarnation: string | null;
  /** The SCL that counts towards the quorum. It is NO_LSN until the segment is hydrated. */
  scl: Lsn;
  isHydrated: boolean;
  /**
   * The member's previous incarnations, which order those that share a counter. There are only a few per
   * epoch, and they are kept when the member leaves.
   */
  readonly retired: Set<string>;
}

export class PgTracker {
  #deciders: QuorumSet;
  readonly #byNode = new Map<NodeId, Member>();
  #reached: Lsn;

  /**
   * `pgcl` is the LSN already known to be complete: tail(PG, closing LSN) after a takeover, or NO_LSN for a
   * new PG.
   */
  constructor(quorum: QuorumSet, pgcl: Lsn = NO_LSN) {
    this.#deciders = quorum;
    this.#addMembers();
    this.#reached = pgcl;
  }

  get pgcl(): Lsn {
    return this.#reached;
  }

  get quorum(): QuorumSet {
    return this.#deciders;
  }

  /**
   * Switches to the quorum set of another phase of a membership change. Reports from the remaining
   * members still count. Returns true if PGCL advanced.
   */
  setQuorum(quorum: QuorumSet): boolean {
    for (const [node, member] of this.#byNode) {
      // A member that left and returns counts as a newcomer, but its retired incarnations stay known.
      if (this.#deciders.has(node)) continue;
      member.scl = NO_LSN;
      member.isHydrated = false;
    }
    this.#deciders = quorum;
    this.#addMembers();
    return this.#advance();
  }

  /** Records an SCL that a segment reported under the writer's epoch. Returns true if PGCL advanced. */
  report(node: NodeId, incarnation: string, scl: Lsn, isHydrated: boolean): boolean {
    const member = this.#byNode.get(node);
    if (member === undefined || member.retired.has(incarnation)) return false;
    const counted = isHydrated ? scl : NO_LSN;
    if (member.incarnation !== incarnation) {
      if (isEarlier(incarnation, member.incarnation)) return false;
      if (member.incarnation !== null) member.retired.add(member.incarnation);
      member.incarnation = incarnation;
      member.scl = counted;
    } else {
      member.scl = isHydrated ? (Math.max(member.scl, counted) as Lsn) : counted;
    }
    member.isHydrated = isHydrated;
    return this.#advance();
  }

  /** Discards the member's reports so far, because other members know of a later incarnation. */
  withdraw(node: NodeId): void {
    const member = this.#byNode.get(node);
    if (member !== undefined) member.scl = NO_LSN;
  }

  /** Returns the SCL that the member's current incarnation has reported, or NO_LSN if there is none. */
  sclOf(node: NodeId): Lsn {
    return this.#byNode.get(node)?.scl ?? NO_LSN;
  }

  incarnationOf(node: NodeId): string | null {
    return this.#byNode.get(node)?.incarnation ?? null;
  }

  /** Returns true if the member's current incarnation has reported that it is hydrated. */
  isHydrated(node: NodeId): boolean {
    return this.#byNode.get(node)?.isHydrated ?? false;
  }

  #addMembers(): void {
    for (const node of this.#deciders.nodes) {
      if (this.#byNode.has(node)) continue;
      this.#byNode.set(node, { incarnation: null, scl: NO_LSN, isHydrated: false, retired: new Set() });
    }
  }

  #advance(): boolean {
    const reached = this.#deciders.reachedByWriteQuorum((node) => this.sclOf(node)) as Lsn;
    if (reached <= this.#reached) return false;
    this.#reached = reached;
    return true;
  }
}

function isEarlier(incarnation: string, present: string | null): boolean {
  return present !== null && incarnationCounter(incarnation) < incarnationCounter(present);
}
