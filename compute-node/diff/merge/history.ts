/** Gives a merge what it needs to know about the past of its two volumes, and records the merge for the next one. */
import type { ComputeContext } from '../../timelines/context.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import { readMarkedSteps, readSchemaHistory, type SchemaHistory } from '../identity/history.ts';
import type { Lineage } from '../lineage.ts';
import { type MigrationSteps, migrationMark } from '../migration/migrated-rows.ts';
import { refuseMasked } from './divergence.ts';
import { EarlierMerges } from './earlier-merges.ts';
import { type RecordedCommit, recordIntention } from './recorded-commit.ts';

export interface MergeHistory {
  readonly base: ResolvedPoint;
  /** Returns the commits that changed the schema between the base and a side. */
  schemaSteps(side: ResolvedPoint): Promise<SchemaHistory>;
  /** Returns the side's commits that changed the schema, `user_version` or a journal, and that the base lacks. */
  migrationSteps(side: ResolvedPoint): Promise<MigrationSteps>;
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
  const earlier = await EarlierMerges.read(context, lineage, theirs, ours);
  const base = chosen ?? (await earlier.base());
  const points = await earlier.mergedPoints(base);
  return {
    base,
    schemaSteps: (side) => readSchemaHistory(context, lineage, base, side),
    migrationSteps: async (side) => {
      const { steps, isDirect } = await readMarkedSteps(context, lineage, base, side, migrationMark);
      const own = steps.filter(({ after }) => earlier.mayHaveMigrated(base.point, after.point.point));
      return { steps: own, isDirect };
    },
    recordIntention: (target, hasMigratedRows) =>
      recordIntention(context, lineage, { target, points, hasMigratedRows }),
  };
}
