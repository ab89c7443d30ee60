/**
 * Completes a membership change automatically once the newcomers are hydrated and have caught up, so that the
 * new set no longer needs the old one. This needs no coordination: the volume's next writer resumes a change
 * where its predecessor stopped.
 */
import type { Lsn, PgIndex } from '../../../src/log/lsn.ts';
import type { PgTracker } from '../../../src/quorum/pg-tracker.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { VolumeTracker } from '../../../src/quorum/volume-tracker.ts';
import type { MemberChange } from '../volume-log.ts';
import type { VolumeManifests } from './writer-manifests.ts';

export class ChangeWatch {
  /**
   * The PGCL of each changing PG at the previous tick. Under load, even a healthy newcomer is always slightly
   * behind the current PGCL.
   */
  #pgclBefore = new Map<PgIndex, Lsn>();

  /** Requests completion of every change whose newcomers have caught up. Called on every tick. */
  endHydrated(manifests: VolumeManifests, tracker: VolumeTracker): void {
    const pgcls = new Map<PgIndex, Lsn>();
    for (const change of manifests.changes()) {
      if (change.phase !== 'filling') continue;
      const known = tracker.pgTracker(change.pg);
      const before = this.#pgclBefore.get(change.pg);
      if (before !== undefined && isHydrated(change, known, before)) manifests.endChange(change.pg, 'keep');
      pgcls.set(change.pg, known.pgcl);
    }
    this.#pgclBefore = pgcls;
  }
}

/**
 * Returns true if four of the new six have reached the PGCL, and each newcomer is hydrated and has reached
 * the PGCL of the previous tick.
 */
function isHydrated({ from, to }: MemberChange, known: PgTracker, pgclBefore: Lsn): boolean {
  const newcomers = to.filter((node) => !from.includes(node));
  if (!newcomers.every((node) => known.isHydrated(node) && known.sclOf(node) >= pgclBefore)) return false;
  return new QuorumSet([to]).isWriteQuorum((node) => known.sclOf(node) >= known.pgcl);
}
