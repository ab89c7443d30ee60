/**
 * Computes a volume's VCL and VDL during one writer's run, from the records sent and the SCLs reported
 * (Aurora paper, sections 4.1–4.2).
 *
 * VCL is not the lowest PGCL, because an idle PG would hold that back forever. Instead, the tracker walks the
 * records in LSN order and checks each against its own PG. Pending records wait in a ring buffer that each
 * enters and leaves once. The work per record is constant, and memory is proportional to the number of
 * records above the settled LSN.
 *
 * The *settled LSN* is how far storage nodes may coalesce. It equals VDL, except inside a span (src/log/span.ts),
 * where it follows VCL.
 *
 * Invariants (asserted after every event)
 * 1. VDL ≤ settled LSN ≤ VCL ≤ highest LSN sent; none of them regresses.
 * 2. VCL covers a record only when a write quorum of its own PG has reported an SCL at or past it.
 * 3. VDL is a CPL ≤ VCL, or the head run's first LSN − 1.
 * 4. tail(pg) is the PG's last record at or below the settled LSN.
 *
 * An SCL above the last LSN sent to its PG is ignored. Trusting it would count later records as stored.
 */
import { assert } from '../base/assert.ts';
import type { Lsn, NodeId, PgIndex } from '../log/lsn.ts';
import { type CommitSpan, isInside } from '../log/span.ts';
import { PgTracker } from './pg-tracker.ts';
import type { QuorumSet } from './quorum-set.ts';

interface DurablePoint {
  readonly vcl: Lsn;
  readonly vdl: Lsn;
}

interface PgState {
  readonly tracker: PgTracker;
  lastSentLsn: Lsn;
  tail: Lsn;
}

/** A compute node has thousands of trackers, and most see only small commits. */
const INITIAL_SLOTS = 16;

export class VolumeTracker {
  readonly #pgs: PgState[] = [];
  #point: DurablePoint;
  #sentLsn: Lsn;
  #settledLsn: Lsn;
  #span: CommitSpan | undefined;
  /**
   * A ring buffer of the records above the settled LSN. LSNs are dense within a run, so LSN l uses slot l modulo the
   * length, and a slot holds only pg × 2 + (1 if CPL).
   */
  #slots = new Uint32Array(INITIAL_SLOTS);

  /** `headFirstLsn` is the first LSN of the writer's run. The caller then adds the PGs with addPg. */
  constructor(headFirstLsn: Lsn) {
    const before = (headFirstLsn - 1) as Lsn;
    this.#point = { vcl: before, vdl: before };
    this.#sentLsn = before;
    this.#settledLsn = before;
  }

  /** Adds the next PG in index order. `tail` is its last record before this run, or NO_LSN if it has none. */
  addPg(pg: PgIndex, quorum: QuorumSet, tail: Lsn): void {
    assert(pg === this.#pgs.length, `PG ${pg} added after ${this.#pgs.length} others`);
    assert(tail <= this.#point.vdl || tail === 0, `tail ${tail} of PG ${pg} is above VDL ${this.#point.vdl}`);
    this.#pgs.push({ tracker: new PgTracker(quorum, tail), lastSentLsn: tail, tail });
  }

  /** Changes the PG's quorum set (see PgTracker.setQuorum). Returns the durable point, as onScl does. */
  setQuorum(pg: PgIndex, quorum: QuorumSet): DurablePoint {
    if (this.#stateOf(pg).tracker.setQuorum(quorum)) this.#advance();
    return this.#point;
  }

  get vcl(): Lsn {
    return this.#point.vcl;
  }

  get vdl(): Lsn {
    return this.#point.vdl;
  }

  get settledLsn(): Lsn {
    return this.#settledLsn;
  }

  /** True while a part of a span is settled, and its end is not. */
  get isInsideSpan(): boolean {
    return isInside(this.#span, this.#settledLsn);
  }

  /** Lets the settled LSN enter the span. A committed manifest must have declared it. */
  enterSpan(span: CommitSpan): void {
    assert(
      span.afterLsn === this.#point.vdl,
      `a span after ${span.afterLsn} begins at VDL ${this.#point.vdl}`,
    );
    this.#span = span;
  }

  /** The highest LSN sent in this run, or its first LSN − 1 if none was sent. */
  get highestSentLsn(): Lsn {
    return this.#sentLsn;
  }

  get pgCount(): number {
    return this.#pgs.length;
  }

  /** Records sent and not yet settled. */
  get outstandingRecords(): number {
    return this.#sentLsn - this.#settledLsn;
  }

  pgTracker(pg: PgIndex): PgTracker {
    return this.#stateOf(pg).tracker;
  }

  /** The backlink of the PG's next record. */
  lastSentLsnOf(pg: PgIndex): Lsn {
    return this.#stateOf(pg).lastSentLsn;
  }

  /** Returns tail(pg, settled LSN), which is sent with that LSN. */
  tailOf(pg: PgIndex): Lsn {
    return this.#stateOf(pg).tail;
  }

  /** Returns an SCL that guarantees that a segment of `pg` can serve a read at `at`. */
  requiredScl(pg: PgIndex, at: Lsn): Lsn {
    assert(at <= this.#point.vdl, `read point ${at} is above VDL ${this.#point.vdl}`);
    return Math.min(at, this.#stateOf(pg).tail) as Lsn;
  }

  /** Registers a record before or as it is sent. Calls must be in LSN order across all PGs. */
  onSent(pg: PgIndex, lsn: Lsn, prevLsn: Lsn, isCpl: boolean): void {
    const state = this.#stateOf(pg);
    assert(lsn === this.#sentLsn + 1, `record ${lsn} sent after ${this.#sentLsn}`);
    assert(
      prevLsn === state.lastSentLsn,
      `record ${lsn} links to ${prevLsn}, PG ${pg} ends at ${state.lastSentLsn}`,
    );
    if (this.outstandingRecords === this.#slots.length) this.#grow();
    this.#slots[lsn % this.#slots.length] = pg * 2 + (isCpl ? 1 : 0);
    state.lastSentLsn = lsn;
    this.#sentLsn = lsn;
  }

  /**
   * Records an SCL that a segment reported under the writer's epoch. Returns the durable point, which stays
   * the same object until VCL or VDL moves.
   */
  onScl(pg: PgIndex, node: NodeId, incarnation: string, scl: Lsn, isHydrated: boolean): DurablePoint {
    const state = this.#pgs[pg];
    if (state === undefined || scl > state.lastSentLsn) return this.#point;
    if (state.tracker.report(node, incarnation, scl, isHydrated)) this.#advance();
    return this.#point;
  }

  #advance(): void {
    const { vcl: oldVcl, vdl: oldVdl } = this.#point;
    let vcl: Lsn = oldVcl;
    let vdl: Lsn = oldVdl;
    while (vcl < this.#sentLsn) {
      const next = (vcl + 1) as Lsn;
      const slot = this.#slotAt(next);
      if (this.#stateOf((slot >>> 1) as PgIndex).tracker.pgcl < next) break;
      vcl = next;
      if (slot & 1) vdl = next;
    }
    const settledLsn = isInside(this.#span, vcl) ? vcl : vdl;
    for (let lsn = (this.#settledLsn + 1) as Lsn; lsn <= settledLsn; lsn = (lsn + 1) as Lsn) {
      this.#stateOf((this.#slotAt(lsn) >>> 1) as PgIndex).tail = lsn;
    }
    this.#settledLsn = settledLsn;
    assert(
      oldVdl <= vdl && oldVcl <= vcl && vdl <= vcl && vcl <= this.#sentLsn,
      'the invariant VDL ≤ VCL ≤ sent is violated',
    );
    if (vcl !== oldVcl || vdl !== oldVdl) this.#point = { vcl, vdl };
  }

  #slotAt(lsn: Lsn): number {
    return this.#slots[lsn % this.#slots.length] as number;
  }

  #grow(): void {
    const wider = new Uint32Array(this.#slots.length * 2);
    for (let lsn = this.#settledLsn + 1; lsn <= this.#sentLsn; lsn += 1) {
      wider[lsn % wider.length] = this.#slots[lsn % this.#slots.length] as number;
    }
    this.#slots = wider;
  }

  #stateOf(pg: PgIndex): PgState {
    const state = this.#pgs[pg];
    assert(state !== undefined, `PG ${pg} is not tracked`);
    return state;
  }
}
