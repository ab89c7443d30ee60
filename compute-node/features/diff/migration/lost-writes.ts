/** Finds the writes of one side that the other side's migration would discard. */
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ConflictPolicy, SqlValue } from '../../../engine/api.ts';
import { quoted } from '../../../engine/sql/names.ts';
import { isVirtual } from '../../../engine/sql/virtual-table-definition.ts';
import { defaultOf, hasVolatileDefault } from '../defaults.ts';
import type { DiffEvent } from '../diff.ts';
import { type Fate, openQuestion } from '../identity/identify.ts';
import { Conflicts, type MergeConflict } from './conflicts.ts';
import { type RowChange, isSameValue } from '../rows.ts';
import { rowKeyOf } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';
import { type MergeInputs, type MigrationPlan, droppedTables } from './plan.ts';
import type { TablePlan } from './table-plan.ts';
import { indexedTablesOf, shadowsOf } from './virtual-tables.ts';

/** Compares one table of the base or the source with the target as it is now. */
export type TargetChanges = (since: 'base' | 'source', table: string) => AsyncIterable<DiffEvent>;

export async function hasRowChanges(events: AsyncIterable<DiffEvent>): Promise<boolean> {
  for await (const { kind } of events) if (kind === 'row') return true;
  return false;
}

/** Checks one side's changes to a table for values in the columns that the other side dropped. */
export class DroppedColumns {
  readonly #plan: TablePlan;
  readonly #defaults: readonly SqlValue[];

  private constructor(plan: TablePlan, defaults: readonly SqlValue[]) {
    this.#plan = plan;
    this.#defaults = defaults;
  }

  static async of(plan: TablePlan, base: DiffSide): Promise<DroppedColumns> {
    const defaults: SqlValue[] = [];
    for (const column of plan.dropped)
      defaults.push(hasVolatileDefault(column) ? null : await defaultOf(base, plan.shapes.base, column));
    return new DroppedColumns(plan, defaults);
  }

  /**
   * Returns a conflict for each value that the change writes to a dropped column. `places` holds the positions
   * of those columns in its rows. Throws if the result depends on whether such a column was really dropped.
   */
  conflictsOf({ kind, key, before, after }: RowChange, places: readonly number[]): readonly MergeConflict[] {
    const { name: table, dropped, shapes, migratedIn, openColumns, isRenumbered, columns } = this.#plan;
    return dropped.flatMap(({ name }, index): MergeConflict[] => {
      const place = places[index] ?? -1;
      const value = after?.[place] ?? null;
      const previous = (before === null ? this.#defaults[index] : before[place]) ?? null;
      const fates = openColumns.get(name);
      if (fates !== undefined && after !== null) {
        // After renumbering, the old row at this rowid may be another one.
        const isNew = before === null || isRenumbered[migratedIn === 'source' ? 'target' : 'source'];
        const isHarmless = isNew
          ? columns.every((column) => !fates.includes(column.name) || isSameValue(value, column.initial))
          : isSameValue(value, previous);
        if (!isHarmless) throw undecidedColumn(this.#plan, name, fates);
      }
      if (fates !== undefined || value === null || isSameValue(value, previous)) return [];
      const { keyColumns } = shapes.base;
      return [
        {
          ...{ kind: 'changed', table, operation: kind, key, columns: [name], droppedColumn: name },
          keyColumns: keyColumns.length === 0 ? ['rowid'] : keyColumns,
          ours: migratedIn === 'source' ? [value] : null,
          theirs: migratedIn === 'source' ? null : [value],
        },
      ];
    });
  }
}

/** A refusal that already asks what happened to a column. */
export class UndecidedColumn extends TidemarkError {}

function undecidedColumn(
  { name, migratedIn }: TablePlan,
  column: string,
  fates: readonly Fate[],
): TidemarkError {
  const { message, nextStep } = openQuestion(name, column, fates);
  const where =
    migratedIn === 'both'
      ? 'on both sides, and its values differ'
      : `in the ${migratedIn}, and the ${migratedIn === 'source' ? 'target' : 'source'} has written to it`;
  return new UndecidedColumn('MERGE_CONFLICT', `${message} ${where}`, { nextStep });
}

/** Returns true if the user has agreed to lose the conflict's value. */
export function isDeclaredDrop(
  { declaredDrops }: MigrationPlan,
  { table, droppedColumn }: MergeConflict,
): boolean {
  return declaredDrops.some((declared) => declared.table === table && declared.column === droppedColumn);
}

export function unmatchedRows({ name, migratedIn, isRekeyed }: TablePlan): TidemarkError {
  const what = isRekeyed ? 'has a new primary key' : 'was renamed and replaced by another table';
  const problem = `table '${name}' ${what}, so the changes to its rows cannot be matched`;
  return new TidemarkError('MERGE_CONFLICT', problem, {
    nextStep:
      migratedIn === 'both'
        ? 'Use --base with a point in time after the migration.'
        : 'Run the migration in a new clone of the volume whose rows changed, or copy those rows manually.',
  });
}

/** Checks the target's writes against the source's migrations. The caller must hold the target's writer lock. */
export async function lostTargetWrites(merge: {
  readonly plan: MigrationPlan;
  readonly sides: MergeInputs;
  readonly policy: ConflictPolicy;
  readonly targetChanges: TargetChanges;
}): Promise<Conflicts> {
  const { plan, targetChanges } = merge;
  const hasChanges = (since: 'base' | 'source', table: string): Promise<boolean> =>
    hasRowChanges(targetChanges(since, table));
  for (const name of droppedTables(plan).flatMap((table) => tablesWithRowsOf(plan, table))) {
    if (!(await hasChanges('base', name))) continue;
    const replaced = plan.tables.find((table) => table.name === name);
    if (replaced !== undefined && !(await hasChanges('source', name))) continue;
    if (replaced !== undefined) throw unmatchedRows(replaced);
    throw new TidemarkError(
      'MERGE_CONFLICT',
      `table '${name}' was dropped or renamed in the source, and its rows changed in '${plan.into}'`,
      {
        nextStep: `If it was dropped, drop it in '${plan.into}' too. If it was renamed, undo that, merge, and rename it in '${plan.into}'.`,
      },
    );
  }
  await refuseRevivedRows(plan, merge.sides.base, targetChanges);
  const conflicts = new Conflicts();
  for (const table of plan.tables) {
    const { name, migratedIn, key, dropped } = table;
    if (migratedIn === 'both' && key === null && (await hasChanges('source', name)))
      throw unmatchedRows(table);
    if (migratedIn === 'both') await refuseDifferentOpenColumns(table, targetChanges);
    if (migratedIn !== 'source' || key === null || dropped.length === 0) continue;
    const check = await DroppedColumns.of(table, merge.sides.base);
    const places = dropped.map((column) => table.shapes.base.columns.indexOf(column));
    for await (const event of targetChanges('base', name)) {
      if (event.kind !== 'row') continue;
      for (const conflict of check.conflictsOf(event.change, places))
        conflicts.add(conflict, merge.policy === 'theirs' || isDeclaredDrop(plan, conflict));
    }
  }
  return conflicts;
}

/** If both sides renamed a table, all its rows count as new in the source, even those that the target has deleted. */
async function refuseRevivedRows(
  { schemas, into }: MigrationPlan,
  base: DiffSide,
  targetChanges: TargetChanges,
): Promise<void> {
  const isOnBoth = (name: string, isPresent: boolean): boolean =>
    [schemas.source, schemas.target].every(({ tables }) => tables.has(name) === isPresent);
  const gone = [...schemas.base.tables.values()].filter(
    ({ name, isShadow }) => !isShadow && isOnBoth(name, false),
  );
  for (const { name, isShadow } of gone.length === 0 ? [] : schemas.source.tables.values()) {
    if (isShadow || schemas.base.tables.has(name) || !isOnBoth(name, true)) continue;
    for await (const event of targetChanges('source', name)) {
      if (event.kind !== 'row' || event.change.kind !== 'delete') continue;
      for (const old of gone.filter((shape) => rowKeyOf(shape).length === event.change.key.length)) {
        const where = rowKeyOf(old)
          .map((column) => `${quoted(column)} = ?`)
          .join(' AND ');
        if (
          (await queryOne(base, `SELECT 1 FROM ${quoted(old.name)} WHERE ${where}`, event.change.key))
            .length === 0
        )
          continue;
        throw new TidemarkError(
          'MERGE_CONFLICT',
          `both sides may have renamed table '${old.name}' to '${name}', and '${into}' lacks some of its rows`,
          { nextStep: 'Give it its old name on both sides, merge, and rename it again.' },
        );
      }
    }
  }
}

/** A virtual table has its rows in shadow tables. If it only indexes other tables, dropping it loses nothing. */
function tablesWithRowsOf({ schemas: { base } }: MigrationPlan, table: string): readonly string[] {
  const virtual = base.objects.find((object) => object.name === table && isVirtual(object));
  if (virtual === undefined) return [table];
  return indexedTablesOf(base, virtual).length > 0 ? [] : shadowsOf(base, table).map(({ name }) => name);
}

/** If both sides made a migration that is open, the base cannot show which of them changed a value afterwards. */
async function refuseDifferentOpenColumns(plan: TablePlan, targetChanges: TargetChanges): Promise<void> {
  if (plan.openColumns.size === 0) return;
  for await (const event of targetChanges('source', plan.name)) {
    if (event.kind !== 'row' || event.change.kind !== 'update') continue;
    const { before, after } = event.change;
    const differing = plan.columns.filter((_, at) => !isSameValue(before?.[at] ?? null, after?.[at] ?? null));
    for (const [column, fates] of plan.openColumns)
      if (differing.some(({ name }) => fates.includes(name))) throw undecidedColumn(plan, column, fates);
  }
}
