/**
 * The compute node's side of a heartbeat session: an unbroken series of heartbeats to one storage node, each of which
 * renews the session's standing leases. storage-node/core/api/leases.ts has the other side.
 *
 * Invariants
 * 1. A reply counts only if both sides have seen every earlier message of the session. A missed reply may have
 *    recalled a lease, and a storage node that has forgotten the session renews nothing.
 * 2. A reply does not renew the leases that it ends.
 * 3. A new session inherits no lease.
 */
import type { VolumeId } from '../../src/log/lsn.ts';
import type { HeartbeatGrant, HeartbeatReply, HeartbeatVolume } from '../../src/messages/heartbeats.ts';
import type { ClockReading } from './clock-readings.ts';

/** Further closed volumes follow in later heartbeats. */
const MAX_LEAVES_PER_MESSAGE = 2_000;

export interface SentHeartbeat {
  readonly sequence: number;
  readonly sentAt: ClockReading;
}

export class StandingLease {
  readonly grant: HeartbeatGrant;
  #source: { readonly renewal: SentHeartbeat | null; readonly isOpen: boolean };

  constructor(grant: HeartbeatGrant, session: HeartbeatSession) {
    this.grant = grant;
    this.#source = session;
  }

  /** The newest heartbeat that has renewed the lease. */
  get renewal(): SentHeartbeat | null {
    return this.#source.renewal;
  }

  /** True while further heartbeats renew the lease. */
  get isStanding(): boolean {
    return this.#source.isOpen;
  }

  end(): void {
    this.#source = { renewal: this.renewal, isOpen: false };
  }
}

export class HeartbeatSession {
  readonly number: number;
  isOpen = true;
  /** The newest heartbeat whose reply has counted. */
  renewal: SentHeartbeat | null = null;
  #lastSequence = 0;
  readonly #leases = new Map<VolumeId, StandingLease>();
  /** The volumes that may have a standing lease at the storage node. */
  readonly #requested = new Set<VolumeId>();
  readonly #leaves: VolumeId[] = [];

  constructor(number: number) {
    this.number = number;
  }

  /** True if a heartbeat is needed even without entries. */
  get needsHeartbeat(): boolean {
    return this.#requested.size > 0 || this.#leaves.length > 0;
  }

  /** Records a heartbeat. Returns the sequence number of the one before it, and the closed volumes to report. */
  onSend(sequence: number, entries: readonly HeartbeatVolume[]): { previous: number; leaves: VolumeId[] } {
    for (const { volume, stands } of entries) {
      if (stands === true) this.#requested.add(volume);
      else this.#requested.delete(volume);
    }
    const previous = this.#lastSequence;
    this.#lastSequence = sequence;
    return { previous, leaves: this.#leaves.splice(0, MAX_LEAVES_PER_MESSAGE) };
  }

  /** Gives up the volume's standing lease. The storage node would otherwise report this primary forever. */
  leave(volume: VolumeId): void {
    if (this.#requested.delete(volume)) this.#leaves.push(volume);
  }

  /** Applies the reply to the heartbeat that followed `previous`. Returns false if the session is broken. */
  onReply(sent: SentHeartbeat, previous: number, reply: HeartbeatReply): boolean {
    if (previous !== (this.renewal?.sequence ?? 0)) return false;
    if (previous !== reply.previous) return false;
    for (const volume of reply.recalled ?? []) this.#endLease(volume);
    for (const grant of reply.grants) {
      this.#endLease(grant.volume);
      if (grant.stands === true) this.#leases.set(grant.volume, new StandingLease(grant, this));
    }
    this.renewal = sent;
    return true;
  }

  /** Returns the standing lease that this very grant has started, if any. */
  leaseOf(grant: HeartbeatGrant): StandingLease | null {
    const lease = this.#leases.get(grant.volume);
    return lease?.grant === grant ? lease : null;
  }

  close(): void {
    this.isOpen = false;
    this.#leases.clear();
    this.#requested.clear();
  }

  #endLease(volume: VolumeId): void {
    this.#leases.get(volume)?.end();
    this.#leases.delete(volume);
  }
}
