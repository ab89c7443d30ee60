/**
 * Commits a merge and records it. The record is in a register and the rows are in the log, so the two cannot be
 * written together. The intention is therefore recorded first, while the merge holds the writer lock.
 *
 * Invariant: a committed merge always has a record, which may still be pending. A pending record names the LSN that
 * follows the target's state. If no commit ever uses that LSN, the merge was not committed.
 */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { type MergeRecord, undoId } from '../../../../src/register/merges.ts';
import { SqlFailure } from '../../../engine/api.ts';
import type { ComputeContext } from '../../../timelines/context.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import type { MergedPoint } from './earlier-merges.ts';
import { endsOf } from './merged-states.ts';

const MERGE_ID_CHARS = 12;

export interface Committed {
  readonly lsn: Lsn;
  /** True if the next merge of the two volumes needs no `--base`. */
  readonly isRecorded: boolean;
}

/** Runs the merge's COMMIT, which returns its LSN, and settles the record. */
export type RecordedCommit = (commit: () => Promise<Lsn>) => Promise<Committed>;

export interface Intention {
  /** The target as it is under the writer lock. */
  readonly target: ResolvedPoint;
  readonly points: readonly MergedPoint[];
  readonly hasMigratedRows: boolean;
  /** For an undo, the states before and after the commits that it reverts. */
  readonly undone: readonly [Lsn, Lsn] | null;
}

export async function recordIntention(
  { directory, random, logger }: ComputeContext,
  lineage: Lineage,
  { target, points, hasMigratedRows, undone }: Intention,
): Promise<RecordedCommit> {
  if (points.length === 0) return async (commit) => ({ lsn: await commit(), isRecorded: true });
  const { volume, lsn: before } = target.point;
  const [unchanged = target.point] = endsOf(await lineage.pathOf(target));
  const unique = random.id(MERGE_ID_CHARS);
  const mergeId = undone === null ? unique : undoId(...undone, unique);
  const recordsAt = (at: MergeRecord['at'], isPending: boolean): readonly MergeRecord[] =>
    points.map((point) => ({ ...point, mergeId, at, isPending, hasMigratedRows }));
  const settle = async (records: readonly MergeRecord[]): Promise<boolean> => {
    try {
      await directory.merges.write(volume, mergeId, records);
      return true;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      logger.log('warn', 'could not record the outcome of a merge', { name: target.name, error });
      return false;
    }
  };
  await directory.merges.write(volume, mergeId, recordsAt({ volume, lsn: (before + 1) as Lsn }, true));
  return async (commit) => {
    const lsn = await commit().catch(async (error: unknown) => {
      // Only SQLite's own refusal proves that nothing was committed.
      if (error instanceof SqlFailure) await settle([]);
      throw error;
    });
    const isSettled = await settle(recordsAt(lsn > before ? { volume, lsn } : unchanged, false));
    return { lsn, isRecorded: isSettled && points[0]?.isPartial === false };
  };
}
