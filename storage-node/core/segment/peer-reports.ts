/** What a segment's peers have reported since startup. It may lag their real state but is never ahead. */
import { type Lsn, NO_LSN, type NodeId } from '../../../src/log/lsn.ts';

export class PeerReports {
  readonly #scls = new Map<NodeId, Lsn>();
  readonly #flushedLsn = new Map<NodeId, Lsn>();
  readonly #atMs = new Map<NodeId, number>();

  /** Returns the peer's SCL, or NO_LSN if it has reported none. */
  sclOf(peer: NodeId): Lsn {
    return this.#scls.get(peer) ?? NO_LSN;
  }
  /** Returns the LSN up to which the peer has flushed its pages. */
  flushedOf(peer: NodeId): Lsn {
    return this.#flushedLsn.get(peer) ?? NO_LSN;
  }
  reportedAtMs(peer: NodeId): number | null {
    return this.#atMs.get(peer) ?? null;
  }

  receive(peer: NodeId, flushedLsn: Lsn, nowMs: number): void {
    this.#atMs.set(peer, nowMs);
    this.#flushedLsn.set(peer, flushedLsn);
  }

  noteScl(peer: NodeId, scl: Lsn): void {
    this.#scls.set(peer, scl);
  }

  /** Lowers the peers' SCLs after a manifest has cut records, because the peers lose those records too. */
  clampScls(clamp: (lsn: Lsn) => Lsn): void {
    for (const [peer, scl] of this.#scls) this.#scls.set(peer, clamp(scl));
  }
}
