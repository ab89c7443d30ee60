/**
 * Merges one volume into another. The source's changes since the two diverged are applied to the target in
 * one transaction: first its migrations (migration/plan.ts), then its rows, as a changeset of SQLite's session
 * extension. A change on both sides is a conflict unless both made the same change. The policy decides how
 * conflicts are resolved.
 *
 * Invariants
 * 1. A merge is atomic. If it is not applied, its transaction is rolled back.
 * 2. Nothing is applied that does not match the target's schema (fit.ts), and a virtual table matches the merged
 *    rows (virtual-tables.ts).
 * 3. No policy attaches a row to a parent other than the one that it referred to (reassigned-rows.ts).
 * 4. A value that one side wrote is never dropped by the other side's migration without a conflict
 *    (migration/lost-writes.ts).
 * 5. Columns and rows are matched only by proof or by declaration (identity/identify.ts, by-content.ts). Where
 *    several readings fit, the merge continues only if they all give the same result.
 */
import { TidemarkError, isTidemarkError } from '../../../src/base/errors.ts';
import { type Naming, namingOf } from '../../../src/register/deployment.ts';
import { commonPoint } from '../../../src/timeline/ancestry.ts';
import { type ConflictPolicy, type MergeConnection, SqlFailure } from '../../engine/api.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';
import type { Comparer } from '../comparer.ts';
import { sqlSide } from '../engine-side.ts';
import type { Declarations } from '../identity/declarations.ts';
import { readSchemaHistory } from '../identity/history.ts';
import { openQuestion } from '../identity/identify.ts';
import { Lineage } from '../lineage.ts';
import { collectChanges } from './changes.ts';
import type { MergeOutcome } from './outcome.ts';
import { mergeInTransaction, schemaVersionOf } from './transaction.ts';
import { refuseOrphanedDependents } from '../migration/dependents.ts';
import { type TargetChanges, hasRowChanges, UndecidedColumn } from '../migration/lost-writes.ts';
import { type MergeInputs, type MigrationPlan, planMigration } from '../migration/plan.ts';
import { Projector } from '../migration/projector.ts';

export interface MergeRequest extends Partial<Declarations> {
  /** The source, as NAME or NAME@WHEN. Its changes since it diverged from `into` are merged. */
  readonly from: string;
  readonly into: string;
  /**
   * The merge base as NAME@WHEN, or null for the point at which the volumes diverged. To undo a commit, pass
   * that commit as `base` and the point in time before it as `from`.
   */
  readonly base: string | null;
  readonly policy: ConflictPolicy;
  /** If true, the merge runs and reports its outcome, but is rolled back. */
  readonly dryRun: boolean;
}

/** How often a merge is planned, if the target changes in a way that outdates the plan before the merge gets the writer lock. */
const MAX_ATTEMPTS = 3;

export async function merge(
  differences: Comparer,
  request: MergeRequest,
  readHistory: typeof readSchemaHistory = readSchemaHistory,
): Promise<MergeOutcome> {
  const { into, policy } = request;
  if (into.includes('@')) {
    throw new TidemarkError(
      'BAD_REQUEST',
      `'${into}' is a read-only point in time; the target of a merge must be a volume`,
      {
        nextStep: 'Specify only the volume name, or clone that point in time and merge into the clone.',
      },
    );
  }
  // Take the target over before reading anything, so that a node that cannot write to it fails at once.
  const { engine, mode } = await differences.context.volumes.get(into);
  const [theirs, ours] = await Promise.all([differences.resolve(request.from), differences.resolve(into)]);
  const lineage = new Lineage(differences.context.directory);
  const base =
    request.base === null
      ? await baseOf(lineage, theirs, ours, namingOf(mode))
      : await differences.resolve(request.base);
  const opened: { close(): Promise<void> }[] = [];
  const kept = <T extends (typeof opened)[number]>(resource: T): T => {
    opened.push(resource);
    return resource;
  };
  try {
    const sides = {
      base: kept(await differences.openSide(base)).side,
      source: kept(await differences.openSide(theirs)).side,
      target: sqlSide(kept(await engine.connect({ readonly: true, isInternal: true }))),
    };
    const connection = kept(await engine.connectToMerge());
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
      const outcome = await tryMerge(
        { differences, lineage, base, theirs, sides, connection, readHistory },
        request,
      );
      if (outcome !== null)
        return {
          ...outcome,
          policy,
          fromLsn: theirs.point.lsn,
          base: { volume: base.name, lsn: base.point.lsn },
        };
    }
    throw new TidemarkError(
      'MERGE_CONFLICT',
      `the schema of '${into}' or its rowids kept changing during the merge`,
      {
        nextStep: 'Merge again after its migration has finished.',
      },
    );
  } finally {
    await Promise.all(opened.map((resource) => resource.close()));
  }
}

interface OpenedMerge {
  readonly differences: Comparer;
  readonly lineage: Lineage;
  readonly base: ResolvedPoint;
  readonly theirs: ResolvedPoint;
  readonly sides: MergeInputs;
  readonly connection: MergeConnection;
  readonly readHistory: typeof readSchemaHistory;
}

async function tryMerge(
  { differences, lineage, base, theirs, sides, connection, readHistory }: OpenedMerge,
  { into, policy, dryRun, renames = [], drops = [] }: MergeRequest,
): ReturnType<typeof mergeInTransaction> {
  // The target's newest state stays open, because it may be compared once for each table.
  let held: { close(): Promise<void> } | undefined;
  const targetChanges: TargetChanges = async function* (since, table) {
    const ours = await differences.resolve(into);
    const opened = await differences.openSide(ours);
    const previous = held;
    held = opened;
    await previous?.close();
    yield* differences.comparePoints(lineage, since === 'base' ? base : theirs, ours, table);
  };
  let plan: MigrationPlan | null = null;
  try {
    // The version is read first, so a schema change that the history lacks outdates the plan.
    const schemaVersion = await schemaVersionOf(sides.target);
    const histories = {
      source: await readHistory(differences.context, lineage, base, theirs),
      target: await readHistory(differences.context, lineage, base, await differences.resolve(into)),
    };
    plan = await planMigration({ sides, histories, declarations: { renames, drops }, into });
    refuseOrphanedDependents(plan);
    // A renumbered table that the target has not changed can become a copy of the source's, rowid by rowid.
    const renumbered = new Map<string, boolean>();
    const untouched: string[] = [];
    for (const { name, key, isRenumbered } of plan.tables) {
      if (key === null || !(isRenumbered.source || isRenumbered.target)) continue;
      if (await hasRowChanges(targetChanges('base', name))) renumbered.set(name, isRenumbered.source);
      else untouched.push(name);
    }
    const projector = new Projector(plan, sides, policy, new Set(renumbered.keys()));
    const events = differences.comparePoints(lineage, base, theirs, null, projector.projections);
    const changes = await collectChanges(connection, events, projector, policy, renumbered);
    return await mergeInTransaction(connection, {
      ...{ sides, plan, projector, changes, policy, dryRun, schemaVersion, untouched, targetChanges },
      sourceChanges: (table, projections) =>
        differences.comparePoints(lineage, base, theirs, table, projections),
    });
  } catch (error) {
    throw withOpenColumn(error instanceof SqlFailure ? asRefusal(error, into) : error, plan);
  } finally {
    await held?.close();
  }
}

/** A column whose fate is open counts as dropped, which may be the only reason for a refusal. */
function withOpenColumn(error: unknown, plan: MigrationPlan | null): unknown {
  const [question] = (plan?.tables ?? []).flatMap(({ name, openColumns }) =>
    [...openColumns].map(([column, fates]) => openQuestion(name, column, fates)),
  );
  if (question === undefined || !isTidemarkError(error, 'MERGE_CONFLICT') || error instanceof UndecidedColumn)
    return error;
  return new TidemarkError('MERGE_CONFLICT', `${error.message}; ${question.message}`, {
    nextStep: `${question.nextStep} If the problem remains: ${error.nextStep}`,
  });
}

/** Returns the point at which the source diverged from the target, whose name has the history `naming`. */
export async function baseOf(
  lineage: Lineage,
  theirs: ResolvedPoint,
  ours: ResolvedPoint,
  naming: Naming | null,
): Promise<ResolvedPoint> {
  const path = await lineage.pathOf(theirs);
  // The target has the changes of every volume that a deployment has taken its name from, but not their records.
  // A clone of such a volume therefore diverged from the target where it was cloned.
  const named = new Set(naming?.switches.flatMap(({ from, to }) => [from, to]));
  const parent = named.has(theirs.point.volume) ? undefined : path.find(({ volume }) => named.has(volume));
  const point =
    parent === undefined || parent.volume === ours.point.volume
      ? commonPoint(path, await lineage.pathOf(ours))
      : { volume: parent.volume, run: parent.run, lsn: parent.lastLsn };
  if (point !== null) return (await lineage.asBranchOf([theirs, ours], point)) ?? lineage.resolve(point);
  throw new TidemarkError(
    'BAD_REQUEST',
    `'${theirs.name}' and '${ours.name}' have no common ancestor to merge from`,
    {
      nextStep: 'Merge a clone with its parent, or with another clone of that parent.',
    },
  );
}

function asRefusal({ error }: SqlFailure, into: string): TidemarkError {
  if (error.code === 'SQLITE_FULL')
    return new TidemarkError(error.code, `nothing was merged into '${into}': ${error.message}`);
  return new TidemarkError(
    'MERGE_CONFLICT',
    `nothing was merged into '${into}': ${error.message} (${error.code})`,
    {
      nextStep: 'Resolve the problem in the target volume, then merge again.',
    },
  );
}
