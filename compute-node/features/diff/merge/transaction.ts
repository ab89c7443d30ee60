/** Runs a merge's transaction: it changes the schema, applies the rows, checks the result and commits. */
import { setTimeout as sleep } from 'node:timers/promises';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { MergeConnection, SqlValue } from '../../../engine/api.ts';
import { foldName } from '../../../engine/sql/names.ts';
import { sqlSide } from '../engine-side.ts';
import { Conflicts, type MergeConflict } from '../migration/conflicts.ts';
import { refuseBrokenDependents, refuseUnindexedForeignKeys } from '../migration/dependents.ts';
import { hasRowChanges, lostTargetWrites } from '../migration/lost-writes.ts';
import { Migrator } from '../migration/migrator.ts';
import type { MigrationPlan } from '../migration/plan.ts';
import type { Projector } from '../migration/projector.ts';
import { canTakeNewIds } from '../new-ids.ts';
import { isSameValue } from '../rows.ts';
import { readSchema, type Schema } from '../schema.ts';
import { OutcomeDigest, type SeenOutcome } from '../seen.ts';
import { type DiffSide, queryOne, type Row } from '../side.ts';
import { type AppliedRows, applyChanges } from './apply-rows.ts';
import { danglingRows, newDanglingRows, without } from './dangling-rows.ts';
import { refuseIncompatibleTables } from './fit.ts';
import { mergeNumbers } from './numbers.ts';
import {
  danglingConflict,
  type MergeOutcome,
  numberConflict,
  reassignedConflict,
  type TableCounts,
} from './outcome.ts';
import { type ContestedReference, contestedReferences, reassignedRows } from './reassigned-rows.ts';
import type { RecordedCommit } from './recorded-commit.ts';
import { addReturningRows } from './returning-rows.ts';
import { type VirtualInputs, VirtualTables } from './virtual-tables.ts';

/** While the merge holds the writer lock, `sides.target` reads the target as it was before the merge. */
export interface PreparedMerge extends VirtualInputs {
  readonly projector: Projector;
  /** The conflicts of migrations that both sides have run, and the tables in which their changes were left out. */
  readonly shared: { readonly conflicts: Conflicts; readonly tables: readonly string[] };
  readonly dryRun: boolean;
  readonly isUndo: boolean;
  readonly newIds: boolean;
  /** The target's schema version that the plan was made for. */
  readonly schemaVersion: SqlValue;
  /** The renumbered tables that can be merged by rowid only while the target has not changed them. */
  readonly untouched: readonly string[];
  /** Throws if a migration has missed rows. Returns false if the target was migrated since the plan. */
  checkMissedRows(): Promise<boolean>;
  /** Throws if the outcome is not the expected one. `digest` has its counts and conflicts. */
  confirm(digest: OutcomeDigest): SeenOutcome;
  recordIntention(): Promise<RecordedCommit>;
}

const STRONG = { consistency: 'strong' } as const;
const KEEP_ALIVE_MS = 1_000;

/** VACUUM changes the version too. */
export async function schemaVersionOf(side: DiffSide): Promise<SqlValue> {
  return (await queryOne(side, 'PRAGMA schema_version'))[0]?.[0] ?? null;
}

/** Returns null, and changes nothing, if the target is no longer in the state that was planned for. */
export async function mergeInTransaction(
  connection: MergeConnection,
  merge: PreparedMerge,
): Promise<Omit<MergeOutcome, 'policy' | 'base' | 'fromLsn'> | null> {
  const { sides, plan, projector, changes, policy } = merge;
  const side = sqlSide(connection);
  // A merge must not leave orphaned rows, whatever clients have set. With enforcement on, DROP TABLE would
  // delete child rows, and so would a DELETE. Such a merge turns it off and checks the foreign keys at its end.
  const checksAtEnd = plan.altersTables || changes.byContent.size > 0;
  await connection.runScript(`PRAGMA foreign_keys = ${checksAtEnd ? 'OFF' : 'ON'}`, STRONG);
  await connection.runScript('BEGIN IMMEDIATE', STRONG);
  let isOpen = true;
  try {
    if ((await schemaVersionOf(side)) !== merge.schemaVersion) return null;
    const checked = await keepingAlive(side, async () => {
      for (const name of merge.untouched)
        if (await hasRowChanges(merge.targetChanges('base', name))) return null;
      if (!(await merge.checkMissedRows())) return null;
      return [await lostTargetWrites(merge), await VirtualTables.plan(merge)] as const;
    });
    if (checked === null) return null;
    const [lost, virtualTables] = checked;

    const migrator = new Migrator(side, plan);
    const ordinary = [...changes.tables.keys()].filter(({ name }) => !changes.shadows.has(name));
    const changedTables = ordinary.map(({ name }) => name);
    await migrator.beforeRows(changedTables);
    const loose =
      plan.changes.length === 0 && !plan.altersTables ? plan.schemas.target : await readSchema(side);
    refuseIncompatibleTables(ordinary, loose.tables, migrator.created, plan.into);
    // A table that is being rebuilt has no foreign keys yet.
    const keyed = { ...loose, foreignKeys: [...loose.foreignKeys, ...plan.schemas.target.foreignKeys] };
    const ids = merge.newIds ? await addReturningRows(side, keyed, changes) : null;
    const rows = await applyChanges(connection, changes, merge);
    const decided = [...rows.listed, ...merge.shared.conflicts.listed].filter(({ isEqual }) => !isEqual);
    for (const shape of loose.tables.values())
      await changes.byContent.get(shape.name)?.apply(sides.base, side, shape);
    const violations = await migrator.afterRows(changes.numbers);
    const schema = loose === plan.schemas.target ? loose : await readSchema(side);
    await refuseBrokenDependents(side, plan);
    if (plan.changes.length > 0) await refuseUnindexedForeignKeys(side, schema, sides);
    const overruled = [...decided.map(({ table }) => table), ...(ids?.tables ?? [])];
    if (rows.unsettled + violations.count === 0)
      await virtualTables.apply(side, schema, new Set([...overruled, ...merge.shared.tables]));
    const numbers = await mergeNumbers(side, schema, changes.numbers, policy);

    const isChecked = checksAtEnd && violations.count === 0;
    const orphans = isChecked
      ? await newDanglingRows(side, sides.target, schema, [...migrator.changed, ...changedTables])
      : [];
    const others = [
      merge.shared.conflicts,
      projector.conflicts,
      lost,
      violations,
      Conflicts.of(orphans.map(danglingConflict), false),
      await findReassigned(side, schema, decided, merge),
    ];
    const ofNumbers = Conflicts.of(numbers.conflicts.map(numberConflict), policy !== 'abort');
    const isDangling = rows.listed.some(({ kind }) => kind === 'foreign-key');
    const dangling = isDangling ? await danglingRows(side) : [];
    const tables = [...changes.tables].map(([{ name }, counts]) => ({ table: name, ...counts }));
    const digest = digestOf(tables, plan, [ofNumbers, rows, ...others]);
    for (const { table, from } of ids?.all() ?? []) digest.add([table, from]);
    const seen = merge.confirm(digest);
    const isApplied = !merge.dryRun && [ofNumbers, rows, ...others].every(({ unsettled }) => unsettled === 0);
    const recorded = isApplied ? await keepingAlive(side, merge.recordIntention) : null;
    isOpen = false;
    if (recorded === null) await connection.runScript('ROLLBACK', STRONG);
    const committed = await recorded?.(async () => (await connection.runScript('COMMIT', STRONG)).lsn);

    // Exclude violations that predate the merge, from writes made while foreign keys were off.
    const broken = isDangling ? without(dangling, await danglingRows(side)) : [];
    const all = [
      ofNumbers,
      broken.length === 0 ? rows : withoutForeignKeyConflict(rows),
      Conflicts.of(broken.map(danglingConflict), false),
      ...others,
    ];
    return {
      applied: isApplied,
      tables,
      schema: plan.changes.map(({ kind, object: { type, name } }) => ({ kind, type, name })),
      migrations: plan.tables.flatMap(({ migrations }) => migrations),
      numbers: numbers.set,
      conflicts: all.flatMap(({ listed }) => listed).map((conflict) => withoutPlaceholders(conflict, plan)),
      conflictCount: all.reduce((sum, { count }) => sum + count, 0),
      unsettled: all.reduce((sum, { unsettled }) => sum + unsettled, 0),
      warnings: [],
      isRecorded: committed?.isRecorded ?? false,
      lsn: committed?.lsn ?? null,
      takenIds: ids?.count ?? countTakenIds(rows.listed, keyed),
      ...(ids !== null && { newIds: ids.listed }),
      seen,
    };
  } finally {
    if (isOpen) await connection.runScript('ROLLBACK', STRONG).catch(() => {});
  }
}

function digestOf(
  tables: readonly TableCounts[],
  plan: MigrationPlan,
  checks: readonly AppliedRows[],
): OutcomeDigest {
  const digest = new OutcomeDigest();
  for (const { table, inserts, updates, deletes } of tables) digest.add([table, inserts, updates, deletes]);
  for (const { kind, object } of plan.changes) digest.add([kind, object.sql]);
  for (const { listed, count } of checks) {
    digest.add([count]);
    for (const conflict of listed) {
      const { kind, table, key, ours } = withoutPlaceholders(conflict, plan);
      digest.add([kind, table], key, ours ?? []);
    }
  }
  return digest;
}

function countTakenIds(conflicts: readonly MergeConflict[], schema: Schema): number {
  return conflicts.filter(({ kind, table }) => {
    const shape = kind === 'exists' ? schema.tables.get(table ?? '') : undefined;
    return shape !== undefined && canTakeNewIds(schema, shape);
  }).length;
}

/** A changeset reports all its dangling references as one conflict, which the named rows replace. */
function withoutForeignKeyConflict({ listed, count, unsettled }: AppliedRows): AppliedRows {
  return {
    listed: listed.filter(({ kind }) => kind !== 'foreign-key'),
    count: count - 1,
    unsettled: unsettled - 1,
  };
}

/** Shows NULL where a row of a rebuilt table was still waiting for its volatile default. */
function withoutPlaceholders(conflict: MergeConflict, { tables }: MigrationPlan): MergeConflict {
  const pending =
    tables.find(({ name }) => name === conflict.table)?.columns.filter(({ isVolatile }) => isVolatile) ?? [];
  const shown = (row: Row | null): Row | null =>
    row?.map((value) => (pending.some(({ initial }) => isSameValue(initial, value)) ? null : value)) ?? null;
  return { ...conflict, ours: shown(conflict.ours), theirs: shown(conflict.theirs) };
}

/** Runs `work`, which reads elsewhere. The engine would roll back an idle transaction if other writers wait. */
async function keepingAlive<T>(transaction: DiffSide, work: () => Promise<T>): Promise<T> {
  const done = new AbortController();
  const pings = (async () => {
    for (;;) {
      await sleep(KEEP_ALIVE_MS, undefined, { signal: done.signal });
      await transaction.query([{ sql: 'SELECT 1', args: [] }]);
    }
  })().catch((error: unknown) => error);
  const result = await work().finally(() => done.abort());
  const failure = await pings;
  // After a failure the transaction may be over, and later statements would commit on their own.
  if (failure instanceof Error && failure.name === 'AbortError') return result;
  throw failure;
}

async function findReassigned(
  merged: DiffSide,
  schema: Schema,
  listed: readonly MergeConflict[],
  { policy, plan, sides: { source, target } }: PreparedMerge,
): Promise<Conflicts> {
  const found = new Conflicts();
  if (policy === 'abort') return found;
  const [kept, discarded] = policy === 'theirs' ? [source, target] : [target, source];
  for (const reference of contestedReferences(schema, listed)) {
    refuseUntraceable(reference, plan);
    for (const row of await reassignedRows(reference, { kept, discarded, merged }))
      found.add(reassignedConflict(row), false);
  }
  return found;
}

/** The search for reassigned rows uses the same keys and column names on both sides. */
function refuseUntraceable({ child, parent, columns }: ContestedReference, { tables }: MigrationPlan): void {
  const used = new Set([...columns, ...child.keyColumns, ...parent.keyColumns].map(foldName));
  const isMigrated = tables.some(
    (table) =>
      (table.name === child.name || table.name === parent.name) &&
      (table.isRekeyed ||
        table.columns.some(
          ({ name, base }) => base !== null && base.name !== name && used.has(foldName(name)),
        )),
  );
  if (!isMigrated) return;
  throw new TidemarkError(
    'MERGE_CONFLICT',
    `rows of table '${parent.name}' conflict, and the keys that link '${child.name}' to it were migrated`,
    { nextStep: 'List the conflicts with --policy abort and resolve them manually, then merge again.' },
  );
}
