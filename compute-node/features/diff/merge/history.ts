/** Gives a merge what it needs to know about the past of its two volumes, and records the merge for the next one. */
import type { ComputeContext } from '../../../timelines/context.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import {
  readCommonPoint,
  readMarkedSteps,
  readSchemaHistory,
  type SchemaHistory,
} from '../identity/history.ts';
import type { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import type { Journals } from '../migration/journals.ts';
import { type MigrationSteps, migrationMark } from '../migration/migration-commits.ts';
import { refuseMasked, refuseRevealingMerge } from './divergence.ts';
import { EarlierMerges } from './earlier-merges.ts';
import { type RecordedCommit, recordIntention } from './recorded-commit.ts';

export interface MergeHistory {
  readonly base: ResolvedPoint;
  /** True if the source precedes the base in the target's own history, so that the merge reverts commits. */
  readonly isUndo: boolean;
  /** The states that both sides have through a merge, although the chosen base lacks them. */
  readonly mergedSince: readonly ResolvedPoint[];
  /** Returns the commits that changed the schema between a base and a side. */
  schemaSteps(since: ResolvedPoint, side: ResolvedPoint): Promise<SchemaHistory>;
  /** Returns the side's commits that changed the schema, `user_version` or a journal, and that a base lacks. */
  migrationSteps(since: ResolvedPoint, side: ResolvedPoint, journals: Journals): Promise<MigrationSteps>;
  /** Returns the state at which two points diverged, or null if it has expired. */
  commonPoint(a: ResolvedPoint, b: ResolvedPoint): Promise<ResolvedPoint | null>;
  /** Call it under the target's writer lock, when nothing but the COMMIT remains. */
  recordIntention(target: ResolvedPoint, hasMigratedRows: boolean): Promise<RecordedCommit>;
}

export interface MergePoints {
  readonly theirs: ResolvedPoint;
  readonly ours: ResolvedPoint;
  /** The base that the user has chosen, if any. */
  readonly base: ResolvedPoint | null;
}

export async function readMergeHistory(
  context: ComputeContext,
  lineage: Lineage,
  { theirs, ours, base: chosen }: MergePoints,
): Promise<MergeHistory> {
  await refuseMasked(context, lineage, chosen === null ? [theirs, ours] : [theirs, ours, chosen]);
  if (chosen !== null) await refuseRevealingMerge(context, lineage, theirs, ours);
  const earlier = await EarlierMerges.read(context, lineage, theirs, ours);
  const base = chosen ?? (await earlier.base());
  const points = await earlier.mergedPoints(base);
  const isUndo = chosen !== null && (await earlier.isUndo(base));
  const undone = isUndo ? ([theirs.point.lsn, base.point.lsn] as const) : null;
  return {
    base,
    isUndo,
    mergedSince: chosen === null || isUndo ? [] : await earlier.mergedSince(base),
    schemaSteps: (since, side) => readSchemaHistory(context, lineage, since, side),
    commonPoint: (a, b) => readCommonPoint(context, lineage, a, b),
    migrationSteps: async (since, side, journals) => {
      const { steps, isDirect } = await readMarkedSteps(context, lineage, since, side, (state) =>
        migrationMark(state, journals),
      );
      const own = steps
        .filter(({ after }) => earlier.mayHaveMigrated(since.point, after.point.point))
        .map((step) => {
          const isMerge = earlier.mergeAt(step.after.point.point, step.before.point.point.lsn) !== undefined;
          return isMerge ? { ...step, isOneCommit: false } : step;
        });
      return { steps: own, isDirect };
    },
    recordIntention: (target, hasMigratedRows) =>
      recordIntention(context, lineage, { target, points, hasMigratedRows, undone }),
  };
}
