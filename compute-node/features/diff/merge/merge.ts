/**
 * Merges one volume into another. The source's changes since the two diverged are applied to the target in
 * one transaction: first its schema changes (migration/plan.ts), then its rows, as a changeset of SQLite's session
 * extension. A row that both sides have updated is a conflict even if the results are equal, because two
 * decrements would count as one. The policy decides how conflicts are resolved.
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
 * 6. A merge carries no migration that a journal records (migration/versions.ts). Any other schema change meets the
 *    other side's rows only if the user declares that it is none (migration/missed-rows.ts).
 * 7. A merge is recorded, and the next one starts from it (earlier-merges.ts). Merges into one volume run one at a
 *    time, so that each sees the record of the one before.
 * 8. A migration that both sides have run is not applied again (shared/shared-migrations.ts).
 */
import { deferred } from '../../../../src/base/cleanup.ts';
import { badRequest, isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import { KeyedMutex } from '../../../cluster/io/keyed-mutex.ts';
import { type ConflictPolicy, type Engine, type MergeConnection, SqlFailure } from '../../../engine/api.ts';
import { samePoint } from '../../../timelines/pins/pins.ts';
import type { ResolvedPoint } from '../../../timelines/point-in-time-resolver.ts';
import type { Comparer } from '../comparer.ts';
import { type OpenSide, sqlSide } from '../engine-side.ts';
import type { Declarations } from '../identity/declarations.ts';
import { openQuestion } from '../identity/identify.ts';
import { Lineage } from '../../../timelines/changed-pages/lineage.ts';
import { Conflicts } from '../migration/conflicts.ts';
import { refuseOrphanedDependents } from '../migration/dependents.ts';
import { Journals } from '../migration/journals.ts';
import { hasRowChanges, type TargetChanges, UndecidedColumn } from '../migration/lost-writes.ts';
import type { CommitComparer } from '../migration/migration-commits.ts';
import { MissedRows, MissedRowsRefusal, type Unshared } from '../migration/missed-rows.ts';
import { droppedTables, type MergeInputs, type MigrationPlan, planMigration } from '../migration/plan.ts';
import { Projector } from '../migration/projector.ts';
import { isSameVersion, readVersion, requireSameJournals } from '../migration/versions.ts';
import { readSchema, type SchemaOnSide } from '../schema.ts';
import { confirmSeen, type Expected, outdated, requireSeenVolume, resolveSeen } from '../seen.ts';
import type { DiffSide } from '../side.ts';
import { collectChanges } from './changes.ts';
import { type MergeHistory, readMergeHistory } from './history.ts';
import { mergedBefore } from './merged-before.ts';
import { sees } from './merged-states.ts';
import type { MergeOutcome } from './outcome.ts';
import { findStartingPoint } from './starting-point.ts';
import { mergeInTransaction, schemaVersionOf } from './transaction.ts';

export interface MergeRequest extends Partial<Declarations> {
  /** The source, as NAME or NAME@WHEN. Its changes since the base are merged. */
  readonly from: string;
  readonly into: string;
  /** The merge base as NAME@WHEN, or null for the last merge or else the point at which the volumes diverged. */
  readonly base: string | null;
  readonly policy: ConflictPolicy;
  /** If true, the merge runs and reports its outcome, but is rolled back. */
  readonly dryRun: boolean;
  /** Declares that no statement which a journal does not record has converted, filled or deleted rows. */
  readonly asIs?: boolean;
  /** The tables in which the application records its migrations, besides those that are known as journals. */
  readonly journals?: readonly string[];
  /** Only for an undo: a row whose rowid is taken gets a new one. */
  readonly newIds?: boolean;
  readonly expect?: Expected | undefined;
}

/** How often a merge is planned, if the target changes in a way that outdates the plan before the merge gets the writer lock. */
const MAX_ATTEMPTS = 3;

const SHARED_ADVICE =
  'Both sides have run a migration, and these rows differed afterwards. Pass --policy ours to keep them as the target has them, and to merge the rest. Pass --as-is instead if earlier writes to these rows explain the difference, or if user_version records no migration.';

const mutexes = new WeakMap<Engine, KeyedMutex>();

export async function merge(
  differences: Comparer,
  request: MergeRequest,
  readHistory: typeof readMergeHistory = readMergeHistory,
): Promise<MergeOutcome> {
  const { into } = request;
  if (into.includes('@')) {
    throw badRequest(`'${into}' is a read-only point in time; the target of a merge must be a volume`, {
      nextStep: 'Specify only the volume name, or clone that point in time and merge into the clone.',
    });
  }
  // Take the target over before reading anything, so that a node that cannot write to it fails at once.
  const { engine } = await differences.context.volumes.get(into);
  const mutex = mutexes.getOrInsertComputed(engine, () => new KeyedMutex());
  return mutex.take(into, () => mergeAlone(differences, engine, request, readHistory));
}

async function mergeAlone(
  differences: Comparer,
  engine: Engine,
  request: MergeRequest,
  readHistory: typeof readMergeHistory,
): Promise<MergeOutcome> {
  const { from, into, policy, expect } = request;
  const [theirs, ours] = await Promise.all([
    resolveSeen(differences, from, expect?.from),
    differences.resolve(into),
  ]);
  requireSeenVolume(into, ours.point, expect);
  const lineage = new Lineage(differences.context.directory);
  const followsSource = expect?.from !== undefined && !from.includes('@');
  if (followsSource && !sees(await lineage.pathOf(await differences.resolve(from)), theirs.point))
    throw outdated(`'${from}' has been backtracked since the preview`);
  const chosen = request.base === null ? null : await differences.resolve(request.base);
  const history = await readHistory(differences.context, lineage, { theirs, ours, base: chosen });
  const { base } = history;
  const opened: { close(): Promise<void> }[] = [];
  const kept = <T extends (typeof opened)[number]>(resource: T): T => {
    opened.push(resource);
    return resource;
  };
  await using _ = deferred(() => Promise.all(opened.map((resource) => resource.close())));
  const sides = {
    base: kept(await differences.openSide(base)).side,
    source: kept(await differences.openSide(theirs)).side,
    target: sqlSide(kept(await engine.connect({ readonly: true, isInternal: true }))),
  };
  const connection = kept(await engine.connectToMerge());
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt += 1) {
    const outcome = await tryMerge({ differences, lineage, history, theirs, sides, connection }, request);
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
}

interface OpenedMerge {
  readonly differences: Comparer;
  readonly lineage: Lineage;
  readonly history: MergeHistory;
  readonly theirs: ResolvedPoint;
  readonly sides: MergeInputs;
  readonly connection: MergeConnection;
}

async function tryMerge(
  { differences, lineage, history, theirs, sides: given, connection }: OpenedMerge,
  request: MergeRequest,
): ReturnType<typeof mergeInTransaction> {
  const {
    from,
    into,
    policy,
    dryRun,
    asIs = false,
    newIds = false,
    renames = [],
    drops = [],
    journals: declared = [],
  } = request;
  const { isUndo } = history;
  let { base } = history;
  const sides = { ...given };
  let movedBase: OpenSide | undefined;
  const reader: CommitComparer = {
    openSide: (point) => differences.openSide(point),
    compare: (...compared) => differences.comparePoints(lineage, ...compared),
  };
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
    // The versions are read first, so a migration that the history lacks outdates the plan.
    const schemaVersion = await schemaVersionOf(sides.target);
    const [target, source] = [await withSchema(sides.target), await withSchema(sides.source)];
    const old = await withSchema(sides.base);
    const journals = Journals.of([target, source, old], declared);
    const versions = {
      target: await readVersion(target, journals),
      source: await readVersion(source, journals),
      base: await readVersion(old, journals),
    };
    const ours = await differences.resolve(into);
    const names = { source: theirs.name, target: into };
    if (!isUndo) requireSameJournals(versions, { ...names, source: from });
    const conflicts = new Conflicts();
    const { start, unshared, shared, ownChanges } = await findStartingPoint({
      ...{ history, reader, journals, policy, asIs, conflicts },
      hasDeclarations: renames.length + drops.length > 0,
      states: {
        base: { point: base, version: versions.base },
        source: { point: theirs, version: versions.source },
        target: { point: ours, version: versions.target },
      },
    });
    const suspect = async (side: SchemaOnSide): Promise<Unshared | null> => {
      const table = asIs || isUndo ? undefined : await journals.possibleOne(old, side);
      return table === undefined ? null : { steps: [], table };
    };
    const migrated = {
      source: (await suspect(source)) ?? unshared.source,
      target: (await suspect(target)) ?? unshared.target,
    };
    if (start.point !== base) {
      movedBase = await differences.openSide(start.point);
      [base, sides.base, versions.base] = [start.point, movedBase.side, start.version];
    }
    const histories = {
      source: await history.schemaSteps(base, theirs),
      target: await history.schemaSteps(base, ours),
    };
    const schemas = { base: start.version.schema, source: source.schema, target: target.schema };
    plan = await planMigration({ sides, schemas, histories, declarations: { renames, drops }, into });
    refuseOrphanedDependents(plan);
    if (movedBase === undefined) await shared?.separate(plan);
    const separated = shared?.tables ?? [];
    // A renumbered table that the target has not changed can become a copy of the source's, rowid by rowid.
    const renumbered = new Map<string, boolean>();
    const untouched: string[] = [];
    for (const { name, key, isRenumbered } of plan.tables) {
      if (key === null || !(isRenumbered.source || isRenumbered.target)) continue;
      if (await hasRowChanges(targetChanges('base', name))) renumbered.set(name, isRenumbered.source);
      else untouched.push(name);
    }
    const projector = new Projector(plan, sides, policy, new Set(renumbered.keys()), newIds);
    const missed = new MissedRows({
      ...{ plan, versions, names, isUndo, reader, journals, unshared: migrated },
      targetChanges: (table, projections) => reader.compare(base, ours, table, projections),
    });
    const replaced = droppedTables(plan);
    // Both journals list the same migrations, and their ids and times would only conflict.
    const lists = [...source.schema.tables.keys()].filter(
      (name) => !isUndo && journals.has(name) && !replaced.includes(name),
    );
    const skipped = [...separated, ...lists].map((name) => [name, null] as const);
    const compared = new Map([...projector.projections, ...skipped]);
    const events = ownChanges(reader.compare(base, theirs, null, compared));
    const isMergedBefore = mergedBefore(reader, history.mergedSince, theirs);
    const rules = { policy, renumbered, isMergedBefore, newIds };
    const changes = await collectChanges(connection, missed.watchSource(events), projector, rules);
    await missed.examine();
    let locked = ours;
    const outcome = await mergeInTransaction(connection, {
      ...{ sides, plan, projector, changes, policy, dryRun, schemaVersion, untouched, targetChanges },
      ...{ isUndo, newIds, shared: { conflicts, tables: separated } },
      sourceChanges: (table, projections) => reader.compare(base, theirs, table, projections),
      checkMissedRows: async () => {
        locked = await differences.resolve(into);
        if (!isSameVersion(versions.target, await readVersion(target, journals))) return false;
        if (!samePoint(locked.point, ours.point))
          await missed.conclude(differences.comparePoints(lineage, ours, locked, null));
        return true;
      },
      confirm: (digest) => {
        digest.add([history.base.point.lsn]);
        const found = { target: locked.point, source: theirs.point, digest: digest.finish() };
        return confirmSeen(into, found, request.expect);
      },
      recordIntention: () => history.recordIntention(locked, !isUndo && unshared.source !== null),
    });
    if (outcome === null) return null;
    return {
      ...outcome,
      migrations: [...(shared?.recognized ?? []), ...outcome.migrations],
      ...(isUndo && outcome.lsn !== null && outcome.lsn <= locked.point.lsn && { wroteNothing: true }),
      ...(conflicts.unsettled > 0 && { nextStep: SHARED_ADVICE }),
    };
  } catch (error) {
    throw withOpenColumn(error instanceof SqlFailure ? asRefusal(error, into) : error, plan);
  } finally {
    await Promise.all([held?.close(), movedBase?.close()]);
  }
}

async function withSchema(side: DiffSide): Promise<SchemaOnSide> {
  return { side, schema: await readSchema(side) };
}

/** A column whose fate is open counts as dropped, which may be the only reason for a refusal. */
function withOpenColumn(error: unknown, plan: MigrationPlan | null): unknown {
  const [question] = (plan?.tables ?? []).flatMap(({ name, openColumns }) =>
    [...openColumns].map(([column, fates]) => openQuestion(name, column, fates)),
  );
  const isComplete = error instanceof UndecidedColumn || error instanceof MissedRowsRefusal;
  if (question === undefined || !isTidemarkError(error, 'MERGE_CONFLICT') || isComplete) return error;
  return new TidemarkError('MERGE_CONFLICT', `${error.message}; ${question.message}`, {
    nextStep: `${question.nextStep} If the problem remains: ${error.nextStep}`,
  });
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
