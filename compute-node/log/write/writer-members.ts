/**
 * Completes a membership change automatically. This needs no coordination: the volume's next writer resumes a change
 * where its predecessor stopped.
 *
 * Invariants
 * 1. The new six count only while their newcomers have caught up and take records, so no write waits for a copy.
 * 2. A change completes only when four of the new six have every complete record. They count from then on, so that
 *    stays true for whichever writer learns of the outcome.
 */
import type { Lsn, NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { WriterParts } from './writer-parts.ts';

export class ChangeWatch {
  /**
   * The PGCL of each changing PG at the previous tick. Under load, even a healthy newcomer is always slightly
   * behind the current PGCL.
   */
  #pgclBefore = new Map<PgIndex, Lsn>();

  /** Returns true if any PG is changing. The caller must then apply the quorum sets before it counts another report. */
  onTick({ manifests, tracker, nodes }: Pick<WriterParts, 'manifests' | 'tracker' | 'nodes'>): boolean {
    const pgcls = new Map<PgIndex, Lsn>();
    const changes = manifests.changes();
    for (const { pg, from, to, phase } of changes) {
      if (phase !== 'filling') continue;
      const known = tracker.pgTracker(pg);
      const before = this.#pgclBefore.get(pg) ?? Number.POSITIVE_INFINITY;
      const hasCaughtUp = (node: NodeId): boolean => known.isHydrated(node) && known.sclOf(node) >= before;
      const takesRecords = (node: NodeId): boolean => {
        const link = nodes.get(node);
        // A newcomer refuses records while it copies. If it has them all by now, no reply will clear that refusal.
        const hasEveryRecord = known.sclOf(node) >= tracker.lastSentLsnOf(pg);
        return link !== undefined && (link.isWilling || (link.isUp && hasEveryRecord));
      };
      const newcomers = to.filter((node) => !from.includes(node));
      const areReady = newcomers.every((node) => hasCaughtUp(node) && takesRecords(node));
      manifests.countNewSix(pg, areReady);
      const isComplete = new QuorumSet([to]).isWriteQuorum((node) => known.sclOf(node) >= known.pgcl);
      if (areReady && isComplete) manifests.endChange(pg, 'keep');
      pgcls.set(pg, known.pgcl);
    }
    this.#pgclBefore = pgcls;
    return changes.length > 0;
  }
}
