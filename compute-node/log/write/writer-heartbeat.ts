/**
 * Selects the PGs that a heartbeat to one node reports on. PG 0 is always included, because it carries the
 * lease. Another PG is included if its segment lags or may not know the VDL yet. An idle PG learns the VDL
 * only this way, so the VDL is resent after a refusal (`NodeLink.forgetReported`) and periodically for all PGs.
 */
import type { Lsn, PgIndex } from '../../../src/log/lsn.ts';
import type { HeartbeatVolume } from '../../../src/messages/heartbeats.ts';
import type { VolumeTracker } from '../../../src/quorum/volume-tracker.ts';
import type { Lane, NodeLink } from './writer-lane.ts';

/** The most PGs in one heartbeat. The rest follow in later heartbeats. */
const MAX_PGS = 500;
/** All PGs are resent at this interval, in heartbeats, because a broken stream can lose a heartbeat. */
const ALL_PGS_EVERY = 50;

export class HeartbeatUpdate {
  #offset = 0;

  /**
   * `pgCount` is the number of committed PGs; planned PGs are left out. `isAll` includes unchanged PGs too,
   * for a heartbeat that the node must persist.
   */
  pgsFor(node: NodeLink, tracker: VolumeTracker, pgCount: number, isAll: boolean): HeartbeatVolume['pgs'] {
    const vdl = tracker.settledLsn;
    node.heartbeats += 1;
    if (isAll || node.heartbeats % ALL_PGS_EVERY === 0) node.forgetReported();
    const pgs: { pg: PgIndex; vdl: Lsn; tail: Lsn }[] = [];
    for (const lane of this.#rotated(node.lanes)) {
      const pg = lane.pgIndex;
      const tail = tracker.tailOf(pg);
      const isNew = lane.reportedVdl < vdl || lane.unackedRecords > 0 || lane.scl < tail;
      if ((pg !== 0 && !isNew) || pg >= pgCount) continue;
      lane.reportedVdl = vdl;
      pgs.push({ pg, vdl, tail });
      if (pgs.length === MAX_PGS) break;
    }
    return pgs;
  }

  /** Returns the PGs of a notice: those that have not been sent the VDL. */
  newsFor(node: NodeLink, tracker: VolumeTracker): HeartbeatVolume['pgs'] {
    const vdl = tracker.settledLsn;
    const pgs: { pg: PgIndex; vdl: Lsn; tail: Lsn }[] = [];
    for (const lane of this.#rotated(node.lanes)) {
      const pg = lane.pgIndex;
      lane.sentAtNotice = tracker.lastSentLsnOf(pg);
      if (lane.reportedVdl >= vdl || pgs.length === MAX_PGS) continue;
      lane.reportedVdl = vdl;
      pgs.push({ pg, vdl, tail: tracker.tailOf(pg) });
    }
    return pgs;
  }

  /** Rotates the lanes if they do not fit in one heartbeat, keeping PG 0 first. */
  #rotated(lanes: readonly Lane[]): readonly Lane[] {
    if (lanes.length <= MAX_PGS) return lanes;
    this.#offset = (this.#offset + MAX_PGS) % lanes.length;
    const isFirst = (lane: Lane): boolean => lane.pgIndex === 0;
    const others = [...lanes.slice(this.#offset), ...lanes.slice(0, this.#offset)].filter(
      (lane) => !isFirst(lane),
    );
    return [...lanes.filter(isFirst), ...others];
  }
}
