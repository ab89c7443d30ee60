/** Finds the writes of one side that the other side's migration would discard. */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ConflictPolicy, SqlValue } from '../../engine/api.ts';
import { defaultOf, hasVolatileDefault } from '../defaults.ts';
import type { DiffEvent } from '../diff.ts';
import { Conflicts, type MergeConflict } from './conflicts.ts';
import { type RowChange, isSameValue } from '../rows.ts';
import type { DiffSide } from '../side.ts';
import { type MergeInputs, type MigrationPlan, droppedTables } from './plan.ts';
import type { TablePlan } from './table-plan.ts';

/** Compares one table of the base or the source with the target as it is now. */
export type TargetChanges = (since: 'base' | 'source', table: string) => AsyncIterable<DiffEvent>;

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
   * of those columns in its rows. Throws if such a column may have been renamed instead.
   */
  conflictsOf({ kind, key, before, after }: RowChange, places: readonly number[]): readonly MergeConflict[] {
    const { name: table, dropped, shapes, migratedIn, possibleRenames } = this.#plan;
    return dropped.flatMap(({ name }, index): MergeConflict[] => {
      const place = places[index] ?? -1;
      const value = after?.[place] ?? null;
      const previous = (before === null ? this.#defaults[index] : before[place]) ?? null;
      if (value === null || isSameValue(value, previous)) return [];
      const newName = possibleRenames.get(name);
      if (newName !== undefined) throw ambiguousRename(this.#plan, name, newName);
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

function ambiguousRename({ name, migratedIn }: TablePlan, column: string, newName: string): TidemarkError {
  const writer = migratedIn === 'source' ? 'target' : 'source';
  return new TidemarkError(
    'MERGE_CONFLICT',
    `column '${column}' of table '${name}' was either dropped or renamed to '${newName}' in the ${migratedIn}, and the ${writer} has written to it`,
    { nextStep: `Run the same migration in the ${writer}, then merge again.` },
  );
}

export function unmatchedRows({ name, migratedIn, isRekeyed }: TablePlan): TidemarkError {
  const what = isRekeyed ? 'has a new primary key' : 'was rebuilt and its rows may have been renumbered';
  const problem = `table '${name}' ${what}, so the changes to its rows cannot be matched`;
  return new TidemarkError('MERGE_CONFLICT', problem, {
    nextStep:
      migratedIn === 'both'
        ? 'Use --base with a point in time after the migration.'
        : 'Run the migration in a new clone of the volume whose rows changed, or copy those rows manually.',
  });
}

/**
 * Checks the target's writes against the source's migrations. The caller must hold the target's writer lock.
 * `rewritten` names, for each table, the columns whose type and values the source changed.
 */
export async function lostTargetWrites(
  merge: {
    readonly plan: MigrationPlan;
    readonly sides: MergeInputs;
    readonly policy: ConflictPolicy;
    readonly targetChanges: TargetChanges;
  },
  rewritten: ReadonlyMap<string, ReadonlySet<string>>,
): Promise<{ readonly conflicts: Conflicts; readonly warnings: readonly string[] }> {
  const { plan, targetChanges } = merge;
  const hasChanges = async (since: 'base' | 'source', table: string): Promise<boolean> => {
    for await (const { kind } of targetChanges(since, table)) if (kind === 'row') return true;
    return false;
  };
  for (const name of droppedTables(plan)) {
    if (!(await hasChanges('base', name))) continue;
    const replaced = plan.tables.find((table) => table.name === name);
    if (replaced !== undefined) throw unmatchedRows(replaced);
    throw new TidemarkError(
      'MERGE_CONFLICT',
      `table '${name}' was dropped or renamed in the source, and its rows changed in '${plan.into}'`,
      { nextStep: `Apply the same schema change to '${plan.into}', then merge again.` },
    );
  }
  const conflicts = new Conflicts();
  const warnings: string[] = [];
  for (const table of plan.tables) {
    const { name, migratedIn, key, dropped } = table;
    if (migratedIn === 'both' && key === null && (await hasChanges('source', name)))
      throw unmatchedRows(table);
    if (migratedIn !== 'source' || key === null || (dropped.length === 0 && !rewritten.has(name))) continue;
    const check = await DroppedColumns.of(table, merge.sides.base);
    const places = dropped.map((column) => table.shapes.base.columns.indexOf(column));
    let inserts = 0;
    for await (const event of targetChanges('base', name)) {
      if (event.kind !== 'row') continue;
      if (event.change.kind === 'insert') inserts += 1;
      for (const conflict of check.conflictsOf(event.change, places))
        conflicts.add(conflict, merge.policy === 'theirs');
    }
    for (const column of inserts === 0 ? [] : (rewritten.get(name) ?? [])) {
      warnings.push(
        `The source changed the type and the values of ${name}.${column}. Only the type changes in the ${rowsText(inserts)} that the target inserted.`,
      );
    }
  }
  return { conflicts, warnings };
}

export function rowsText(count: number): string {
  return `${count.toLocaleString('en-US')} ${count === 1 ? 'row' : 'rows'}`;
}
