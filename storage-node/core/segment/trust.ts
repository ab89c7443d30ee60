/**
 * Tracks whether a record's absence from a segment proves anything. During quarantine or hydration it does
 * not.
 *
 * Invariants
 * 1. A segment that needs hydration is in quarantine.
 * 2. A quarantine, and any hydration with it, ends only when the segment holds what it lacked. A conflict
 *    never ends by itself.
 */
import { assert } from '../../../src/base/assert.ts';
import { compareEpochs, type Epoch, NO_EPOCH } from '../../../src/log/epoch.ts';
import type { Lsn, NodeId } from '../../../src/log/lsn.ts';
import { Hydration } from './hydration-state.ts';

/**
 * The reason for a quarantine.
 * - hydrating: pages are being copied from a peer (members/hydration.ts). `damaged` follows while the end of
 *   the log is fetched.
 * - missing: the segment acknowledged more than it holds. This ends when it holds everything up to
 *   `throughLsn`, or those records are cut.
 * - damaged: what the segment acknowledged is unknown. This ends when it holds everything that three intact
 *   peers held when first asked (3 + 4 > 6).
 * - conflict: the segment holds, or was sent, two records that contradict each other.
 */
export type Quarantine =
  | { readonly kind: 'hydrating' }
  | { readonly kind: 'missing'; readonly throughLsn: Lsn }
  | { readonly kind: 'damaged'; readonly targets: Map<NodeId, Lsn> }
  | { readonly kind: 'conflict'; readonly reason: string };

/**
 * How many peers a segment must catch up with to end a quarantine of unknown extent. Any three of the five
 * intersect every write quorum that included this segment.
 */
const CLEARING_PEERS = 3;

/** The segment state on which a quarantine depends. */
interface SegmentContents {
  readonly scl: Lsn;
  readonly watermark: Lsn;
  /** The current members. Incoming members were in no earlier write quorum, so they prove nothing here. */
  readonly members: readonly NodeId[];
}

/** What startup found out about the segment. */
interface Findings {
  /** The reason why the segment distrusted its data before the restart, or null if it did not. */
  readonly distrust: string | null;
  /** True if the segment or the node lost data. */
  readonly isDamaged: boolean;
  readonly isInForce: boolean;
}

export class Trust {
  /** The highest promise of the peers that the segment has had to catch up with. */
  peersPromise: Epoch = NO_EPOCH;
  #quarantine: Quarantine | null = null;
  #hydration: Hydration | null = null;

  get quarantine(): Quarantine | null {
    return this.#quarantine;
  }
  /** The running or pending hydration, or null if there is nothing to copy. */
  get hydration(): Hydration | null {
    return this.#hydration;
  }

  /** Records that an unknown part of the segment's data is lost. */
  markSuspect(): void {
    const kind = this.#quarantine?.kind;
    if (kind !== 'conflict' && kind !== 'hydrating') this.#quarantine = damaged();
  }

  distrust(reason: string): void {
    this.#quarantine = { kind: 'conflict', reason };
  }

  /** Starts a hydration, which copies all pages again. */
  hydrate(id: string): void {
    this.#hydration = new Hydration(id);
    this.#quarantine = { kind: 'hydrating' };
  }

  /** Records that all pages are copied. The end of the log still has to be fetched. */
  catchUp(): void {
    assert(this.#hydration !== null, 'pages may be copied only during hydration');
    this.#hydration.endCopy();
    this.#quarantine = damaged();
  }

  /** Records the first SCL that an intact peer reports as a catch-up target. */
  receive(peer: NodeId, scl: Lsn, promised: Epoch | null): void {
    if (this.#quarantine?.kind !== 'damaged' || this.#quarantine.targets.has(peer)) return;
    this.#quarantine.targets.set(peer, scl);
    if (promised === null) return;
    if (compareEpochs(promised, this.peersPromise) > 0) this.peersPromise = promised;
  }

  /** Lowers the catch-up targets after a manifest has cut records. */
  clamp(clamp: (lsn: Lsn) => Lsn): void {
    const quarantine = this.#quarantine;
    if (quarantine?.kind === 'missing') {
      this.#quarantine = { kind: 'missing', throughLsn: clamp(quarantine.throughLsn) };
    } else if (quarantine?.kind === 'damaged') {
      for (const [peer, target] of quarantine.targets) quarantine.targets.set(peer, clamp(target));
    }
  }

  /** Ends the quarantine if the segment holds enough. Returns the hydration that ends with it, or null. */
  endIfComplete(held: SegmentContents): Hydration | null {
    if (this.#quarantine?.kind === 'damaged') {
      if (reachedOf(this.#quarantine.targets, held) < CLEARING_PEERS) return null;
      this.#quarantine = { kind: 'missing', throughLsn: held.watermark };
    }
    // At startup, records of an earlier incarnation are replayed before the quarantine has been decided.
    if (this.#hydration !== null && !(this.#hydration.isCopied && this.#hydration.isComplete)) return null;
    if (this.#quarantine?.kind === 'missing' && held.scl >= this.#quarantine.throughLsn)
      this.#quarantine = null;
    return this.#quarantine === null ? this.#takeHydration() : null;
  }

  /** Ends the quarantine when there is nothing to catch up with. Returns the hydration that ends with it. */
  end(): Hydration | null {
    this.#quarantine = null;
    return this.#takeHydration();
  }

  /** Abandons the hydration of a segment that is no longer needed. Copies in flight have no effect. */
  abandon(): void {
    this.#hydration = null;
  }

  /** Resumes, at startup, an unfinished hydration that the hard state records. */
  resume(id: string): Hydration {
    this.#hydration = new Hydration(id);
    return this.#hydration;
  }

  /** Decides on quarantine at startup, after all of the segment's data has been loaded. */
  judge({ distrust, isDamaged, isInForce }: Findings, { scl, watermark }: SegmentContents): void {
    if (this.#quarantine?.kind === 'conflict') return;
    if (distrust !== null) this.distrust(distrust);
    else if (this.#hydration !== null && !this.#hydration.isCopied) this.#quarantine = { kind: 'hydrating' };
    else if (isInForce && (isDamaged || this.#hydration !== null)) this.#quarantine = damaged();
    else if (scl < watermark) this.#quarantine = { kind: 'missing', throughLsn: watermark };
  }

  #takeHydration(): Hydration | null {
    const hydration = this.#hydration;
    this.#hydration = null;
    return hydration;
  }
}

function damaged(): Quarantine {
  return { kind: 'damaged', targets: new Map() };
}

function reachedOf(targets: ReadonlyMap<NodeId, Lsn>, { members, scl }: SegmentContents): number {
  return members.filter((member) => (targets.get(member) ?? Number.POSITIVE_INFINITY) <= scl).length;
}
