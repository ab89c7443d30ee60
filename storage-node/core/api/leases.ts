/**
 * The storage node's side of read leases. A grant promises that, until the lease expires or is released, this
 * node acknowledges no install or append of another epoch for that volume. A primary with three grants
 * therefore knows that no newer writer can have opened the volume. Leases never delay fencing: a newer epoch
 * is promised immediately, which stops further grants, and only the later acknowledgements wait.
 *
 * Leases are kept only in memory. A restarted node may have forgotten some, so it holds back such
 * acknowledgements for a full lease term. A node that starts for the first time need not wait.
 */
import { type Epoch, sameEpoch } from '../../../src/log/epoch.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';

interface Lease {
  readonly epoch: Epoch;
  readonly untilMs: number;
}

interface Primary {
  readonly computeId: string;
  readonly computeUrl: string;
  readonly atMs: number;
}

export class Leases {
  readonly #termMs: number;
  readonly #leases = new Map<VolumeId, Lease>();
  readonly #primaries = new Map<VolumeId, Primary>();
  readonly #forgottenUntilMs: number;

  constructor(termMs: number, startedAtMs: number, isFirstStart: boolean) {
    this.#termMs = termMs;
    this.#forgottenUntilMs = isFirstStart ? startedAtMs : startedAtMs + termMs;
  }

  /**
   * Grants the lease if possible. The caller has checked that every local segment of the volume has promised
   * and installed `epoch` and nothing newer.
   */
  grant(volume: VolumeId, epoch: Epoch, nowMs: number): boolean {
    const known = this.#leases.get(volume);
    // An unexpired lease of another epoch must not be overwritten.
    if (known !== undefined && !sameEpoch(known.epoch, epoch) && known.untilMs > nowMs) return false;
    this.#leases.set(volume, { epoch, untilMs: nowMs + this.#termMs });
    return true;
  }

  release(volume: VolumeId, epoch: Epoch): void {
    const known = this.#leases.get(volume);
    if (known !== undefined && sameEpoch(known.epoch, epoch)) this.#leases.delete(volume);
  }

  /** Returns the time until which acknowledgements to `epoch` are held back. A past time means no delay. */
  heldUntilMs(volume: VolumeId, epoch: Epoch): number {
    const lease = this.#leases.get(volume);
    const other = lease !== undefined && !sameEpoch(lease.epoch, epoch) ? lease.untilMs : 0;
    return Math.max(other, this.#forgottenUntilMs);
  }

  heard(volume: VolumeId, primary: Primary): void {
    this.#primaries.set(volume, primary);
  }

  /** Forgets a primary that has left for good, so that the next status reports none. */
  forgetPrimary(volume: VolumeId, computeId: string): void {
    if (this.#primaries.get(volume)?.computeId === computeId) this.#primaries.delete(volume);
  }

  primaryOf(volume: VolumeId): Primary | null {
    return this.#primaries.get(volume) ?? null;
  }
}
