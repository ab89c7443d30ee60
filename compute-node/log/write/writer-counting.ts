/**
 * Computes the volume's durable LSNs from the segments' reports, using the current quorum sets.
 *
 * Invariants
 * 1. An SCL counts only if the segment itself reported it in this epoch. Reports from before a segment's
 *    restart are discarded, but the trackers never lower the PGCL, VCL or VDL.
 * 2. While a membership change is being completed, both member sets must reach a quorum (writer-members.ts).
 */
import type { Lsn } from '../../../src/log/lsn.ts';
import type { AppendReply } from '../../../src/messages/log.ts';
import type { Lane } from './writer-lane.ts';
import type { WriterParts } from './writer-parts.ts';

/** A report that the segment itself made in this epoch. */
type SclReport = Pick<AppendReply, 'incarnation' | 'scl' | 'hydrated' | 'configVersion'>;

export class Counting {
  readonly #parts: WriterParts;
  readonly #onSettled: (nowMs: number) => void;
  #reportedLsn: Lsn;

  constructor(parts: WriterParts, onSettled: (nowMs: number) => void) {
    this.#parts = parts;
    this.#onSettled = onSettled;
    this.#reportedLsn = parts.tracker.settledLsn;
  }

  onScl(lane: Lane, report: SclReport, nowMs: number): void {
    const { sending, tracker } = this.#parts;
    const { incarnation, scl, hydrated } = report;
    const pg = lane.pgIndex;
    const stream = sending.streamOf(lane);
    const before = tracker.vdl;
    // An SCL beyond the last record sent proves nothing, and one from an earlier incarnation is stale.
    // Neither advances the lane.
    if (scl > tracker.lastSentLsnOf(pg)) return;
    if (report.configVersion < lane.countsFrom) return;
    tracker.onScl(pg, lane.nodeId, incarnation, scl, hydrated);
    const known = tracker.pgTracker(pg);
    if (known.incarnationOf(lane.nodeId) !== incarnation) return;
    lane.onScl(report, nowMs);
    sending.onPgcl(stream, known.pgcl, nowMs);
    sending.boundBacklog(stream);
    sending.release(stream);
    this.#report(before, nowMs);
    sending.closeAllBoxcars(nowMs);
    sending.pumpNode(lane.node, nowMs);
  }

  /** Switches the trackers to the current quorum sets (invariant 2). */
  applyRules(nowMs: number): void {
    const { manifests, sending, tracker } = this.#parts;
    const before = tracker.vdl;
    for (const stream of sending.streams) {
      const quorum = manifests.quorumOf(stream.pg);
      const known = tracker.pgTracker(stream.pg);
      if (known.quorum === quorum) continue;
      tracker.setQuorum(stream.pg, quorum);
      sending.onPgcl(stream, known.pgcl, nowMs);
      sending.release(stream);
    }
    this.#report(before, nowMs);
  }

  #report(vdlBefore: Lsn, nowMs: number): void {
    const { vcl, vdl, settledLsn } = this.#parts.tracker;
    if (settledLsn === this.#reportedLsn) return;
    this.#reportedLsn = settledLsn;
    this.#onSettled(nowMs);
    if (vdl !== vdlBefore) this.#parts.emit({ kind: 'durable', vcl, vdl });
  }
}
