/**
 * The storage node's side of read leases. A grant promises that, until the lease expires or is released, this
 * node acknowledges no install or append of another epoch for that volume. A primary with three grants
 * therefore knows that no newer writer can have opened the volume. Leases never delay fencing: a newer epoch
 * is promised immediately, which stops further grants, and only the later acknowledgements wait.
 *
 * Leases are kept only in memory. A restarted node may have forgotten some, so it holds back such
 * acknowledgements for a full lease term. A node that starts for the first time need not wait.
 *
 * A standing lease is renewed by every heartbeat of its session (compute-node/cluster/heartbeat-session.ts).
 *
 * Invariants
 * 1. A standing lease that ends still holds for a term after its last renewal, unless it was released.
 * 2. The next reply of the session reports that end, as a recall or as a new grant.
 * 3. A late heartbeat renews nothing and takes no recall.
 */
import { type Epoch, sameEpoch } from '../../../src/log/epoch.ts';
import type { VolumeId } from '../../../src/log/lsn.ts';
import type { HeartbeatRequest } from '../../../src/messages/heartbeats.ts';
import { SweptMap } from './swept-map.ts';
import { Openings } from './openings.ts';

/** A compute node is forgotten this long after its last lease has expired. No takeover waits that long for it. */
const FORGET_AFTER_MS = 60_000;
/** A session with more recalls is forgotten. Its sender then starts a new one, and names its volumes at its own pace. */
const MAX_RECALLS = 1_000;

interface Lease {
  readonly epoch: Epoch;
  readonly untilMs: number;
}

interface Primary {
  readonly computeId: string;
  readonly computeUrl: string;
  readonly atMs: number;
}

export interface Session {
  readonly computeId: string;
  readonly computeUrl: string;
  readonly number: number;
  /** The sequence number and the time of the last renewal. */
  sequence: number;
  renewedAtMs: number;
  /** The time of the last heartbeat that also spoke for the volumes of earlier sessions. */
  resumedAtMs: number;
  readonly recalled: VolumeId[];
}

interface StandingLease {
  readonly epoch: Epoch;
  readonly session: Session;
  /** Describes the state of the volume's segments on which the grant was based. */
  readonly basis: string;
}

export class Leases {
  readonly openings = new Openings();
  /** The recent drops of volumes without a segment here, whose first takeover may still be under way. */
  readonly droppedAtMs = new SweptMap<VolumeId, number>();
  readonly #termMs: number;
  readonly #leases = new SweptMap<VolumeId, Lease>();
  readonly #primaries = new SweptMap<VolumeId, Primary>();
  readonly #standing = new SweptMap<VolumeId, StandingLease>();
  /** The newest session of each compute node. */
  readonly #sessions = new SweptMap<string, Session>();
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
    const known = this.#leaseOf(volume);
    // An unexpired lease of another epoch must not be overwritten.
    if (known !== undefined && !sameEpoch(known.epoch, epoch) && known.untilMs > nowMs) return false;
    this.#leases.set(volume, { epoch, untilMs: nowMs + this.#termMs });
    return true;
  }

  release(volume: VolumeId, epoch: Epoch): void {
    const standing = this.#standing.get(volume);
    if (standing !== undefined && sameEpoch(standing.epoch, epoch)) this.recall(volume);
    const known = this.#leases.get(volume);
    if (known !== undefined && sameEpoch(known.epoch, epoch)) this.#leases.delete(volume);
  }

  /** Returns the time until which acknowledgements to `epoch` are held back. A past time means no delay. */
  heldUntilMs(volume: VolumeId, epoch: Epoch): number {
    const lease = this.#leaseOf(volume);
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
    const named = this.#primaries.get(volume) ?? null;
    const session = this.#standing.get(volume)?.session;
    if (session === undefined) return named;
    const { computeId, computeUrl } = session;
    const atMs = this.#heardAtMs(session);
    return named !== null && named.atMs > atMs ? named : { computeId, computeUrl, atMs };
  }

  /** Returns the heartbeat's session, or null if it has none or is late. */
  sessionOf({ computeId, computeUrl, sequence, session: number = 0 }: HeartbeatRequest): Session | null {
    const known = this.#sessions.get(computeId);
    if (number === 0) return null;
    if (known !== undefined && (number < known.number || sequence <= known.sequence)) return null;
    if (known?.number === number && known.recalled.length <= MAX_RECALLS) return known;
    const resumedAtMs = known?.resumedAtMs ?? 0;
    const session = { computeId, computeUrl, number, sequence: 0, renewedAtMs: 0, resumedAtMs, recalled: [] };
    this.#sessions.set(computeId, session);
    return session;
  }

  /**
   * Renews the session's standing leases, except for those that the heartbeat names or gives up. The caller has
   * recalled those whose basis has changed. Returns the session's part of the reply.
   */
  renew(
    session: Session,
    heartbeat: HeartbeatRequest,
    nowMs: number,
  ): { session: number; previous: number; recalled: VolumeId[] } {
    const isOwn = (volume: VolumeId): boolean =>
      this.#standing.get(volume)?.session.computeId === session.computeId;
    for (const volume of heartbeat.leaves ?? []) if (isOwn(volume)) this.recall(volume);
    for (const { volume } of heartbeat.volumes) if (isOwn(volume)) this.#endStanding(volume);
    const previous = session.sequence;
    session.sequence = heartbeat.sequence;
    session.renewedAtMs = nowMs;
    if (heartbeat.resumes === true) session.resumedAtMs = nowMs;
    return { session: session.number, previous, recalled: session.recalled.splice(0) };
  }

  /** Turns the lease that was just granted into a standing one. */
  stand(volume: VolumeId, lease: StandingLease): void {
    this.recall(volume);
    this.#standing.set(volume, lease);
  }

  /** Returns the basis of the volume's standing lease, or null if it has none. */
  basisOf(volume: VolumeId): string | null {
    return this.#standing.get(volume)?.basis ?? null;
  }

  recall(volume: VolumeId): void {
    this.#standing.get(volume)?.session.recalled.push(volume);
    this.#endStanding(volume);
  }

  /** The number of leases, primaries and sessions in memory. */
  get size(): number {
    return this.#leases.size + this.#primaries.size + this.#standing.size + this.#sessions.size;
  }

  /** Forgets a few of the expired leases and silent compute nodes. */
  sweep(nowMs: number): void {
    const silentSinceMs = nowMs - this.#termMs - FORGET_AFTER_MS;
    this.#leases.sweep(({ untilMs }) => untilMs <= nowMs);
    this.#primaries.sweep(({ atMs }) => atMs < silentSinceMs);
    this.droppedAtMs.sweep((atMs) => atMs < silentSinceMs);
    this.#sessions.sweep(({ renewedAtMs }) => renewedAtMs < silentSinceMs);
    // A lease must outlive its session, or a sender that returns would count on its renewal.
    this.#standing.sweep(
      ({ session }) =>
        this.#sessions.get(session.computeId) !== session && this.#heardAtMs(session) < silentSinceMs,
    );
  }

  #heardAtMs({ computeId, renewedAtMs }: Session): number {
    return Math.max(renewedAtMs, this.#sessions.get(computeId)?.resumedAtMs ?? 0);
  }

  /** Returns whichever lasts longer: the last grant, or the last renewal. */
  #leaseOf(volume: VolumeId): Lease | undefined {
    const granted = this.#leases.get(volume);
    const standing = this.#standing.get(volume);
    if (standing === undefined) return granted;
    const untilMs = standing.session.renewedAtMs + this.#termMs;
    return granted !== undefined && granted.untilMs >= untilMs ? granted : { epoch: standing.epoch, untilMs };
  }

  #endStanding(volume: VolumeId): void {
    const lease = this.#leaseOf(volume);
    const primary = this.primaryOf(volume);
    if (lease !== undefined) this.#leases.set(volume, lease);
    if (primary !== null) this.#primaries.set(volume, primary);
    this.#standing.delete(volume);
  }
}
