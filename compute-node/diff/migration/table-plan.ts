/** Plans the merge of one table whose definition has changed on at least one side. */
import { randomBytes } from 'node:crypto';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { SqlValue } from '../../engine/api.ts';
import { isSameName, quoted } from '../../engine/sql/names.ts';
import { type Affinity, affinityOf } from '../../engine/worker/sqlite/table-layout.ts';
import { defaultOf, hasVolatileDefault, stored } from '../defaults.ts';
import { type ComparedTable, changedRows } from '../rows.ts';
import type { TableColumn, TableShape } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';
import { isSameSql, onlyAddsColumnsOf } from './definitions.ts';
import { matchColumns } from './match-columns.ts';

export type SideName = 'base' | 'source' | 'target';
export type BySide<T> = Readonly<Record<SideName, T>>;

/** A column of the merged table, with the column that holds its values on each side, or null. */
export interface ColumnPlan extends BySide<TableColumn | null> {
  readonly name: string;
  readonly merged: TableColumn;
  readonly affinity: Affinity;
  /**
   * The value in rows from a side that lacks the column. For a volatile default it is a random placeholder,
   * which is replaced row by row before the merge ends.
   */
  readonly initial: SqlValue;
  readonly isVolatile: boolean;
}

export interface TablePlan {
  readonly name: string;
  readonly shapes: BySide<TableShape>;
  /** The side whose definition the merged table has. With `both`, the two made the same migration. */
  readonly migratedIn: 'source' | 'target' | 'both';
  readonly merged: TableShape;
  readonly columns: readonly ColumnPlan[];
  /** The base's columns that the merged table lacks. */
  readonly dropped: readonly TableColumn[];
  readonly possibleRenames: ReadonlyMap<string, string>;
  /**
   * The merged table's names for the base's primary key, by which rows are matched. It is empty for the
   * rowid, and null if rows cannot be matched across the migration.
   */
  readonly key: readonly string[] | null;
  /** True if the merged table's primary key is not the base's. */
  readonly isRekeyed: boolean;
}

export async function planTable(
  sides: BySide<DiffSide>,
  shapes: BySide<TableShape>,
  into: string,
): Promise<TablePlan> {
  const migratedIn = migratingSide(shapes, into);
  const leader = migratedIn === 'target' ? 'target' : 'source';
  const [merged, other] =
    leader === 'source' ? [shapes.source, shapes.target] : [shapes.target, shapes.source];
  const side = sides[leader];
  const { origins, possibleRenames } = await matchColumns(
    { side: sides.base, shape: shapes.base },
    { side, shape: merged },
  );
  const otherAdded = other.columns.slice(shapes.base.columns.length);
  const columns: ColumnPlan[] = [];
  for (const [index, column] of merged.columns.entries()) {
    const base = origins.get(column) ?? null;
    const added = otherAdded.find(({ name }) => isSameName(name, column.name));
    if (migratedIn !== 'both' && base !== null && added !== undefined)
      throw alteredOnBothSides(merged.name, into);
    const inherited = base === null ? added : other.columns[shapes.base.columns.indexOf(base)];
    const inOther = (migratedIn === 'both' ? other.columns[index] : inherited) ?? null;
    const isVolatile = base === null && hasVolatileDefault(column);
    columns.push({
      name: column.name,
      merged: column,
      base,
      source: leader === 'source' ? column : inOther,
      target: leader === 'target' ? column : inOther,
      affinity: affinityOf(column.declaredType, merged.isStrict),
      initial: isVolatile
        ? new Uint8Array(randomBytes(16))
        : base === null
          ? await defaultOf(side, merged, column)
          : null,
      isVolatile,
    });
  }
  const key = shapes.base.keyColumns.flatMap(
    (name) => columns.find(({ base }) => base?.name === name)?.name ?? [],
  );
  const isKeyKept = key.length === shapes.base.keyColumns.length;
  const plan: TablePlan = {
    ...{ name: merged.name, shapes, migratedIn, merged, columns, possibleRenames, key },
    dropped: shapes.base.columns.filter((column) => !columns.some(({ base }) => base === column)),
    isRekeyed: !isKeyKept || JSON.stringify(key) !== JSON.stringify(merged.keyColumns),
  };
  return isKeyKept && (await identifiesRows(plan, key, sides, leader)) ? plan : { ...plan, key: null };
}

function migratingSide({ base, source, target }: BySide<TableShape>, into: string): TablePlan['migratedIn'] {
  if (source.sql === base.sql) return 'target';
  if (target.sql === base.sql) return 'source';
  if (isSameSql(source.sql, target.sql)) return 'both';
  // An earlier merge may have carried some of the added columns already.
  if (onlyAddsColumnsOf(base.sql, target.sql, source.sql)) return 'source';
  if (onlyAddsColumnsOf(base.sql, source.sql, target.sql)) return 'target';
  throw alteredOnBothSides(base.name, into);
}

function alteredOnBothSides(table: string, into: string): TidemarkError {
  return new TidemarkError('MERGE_CONFLICT', `table '${table}' was altered differently on both sides`, {
    nextStep: `Give it the same definition in the source and in '${into}', then merge again.`,
  });
}

/** Returns true if the base's key still identifies the same rows on the side that migrated. */
async function identifiesRows(
  plan: TablePlan,
  key: readonly string[],
  sides: BySide<DiffSide>,
  leader: 'source' | 'target',
): Promise<boolean> {
  const { shapes, merged } = plan;
  if (plan.isRekeyed) {
    if (key.length === 0) return false;
    const names = key.map(quoted);
    const duplicates = await queryOne(
      sides[leader],
      `SELECT 1 FROM ${quoted(merged.name)} GROUP BY ${names.join(', ')}
       HAVING count(*) > 1 OR ${names.map((name) => `${name} IS NULL`).join(' OR ')} LIMIT 1`,
    );
    return duplicates.length === 0;
  }
  // A rebuild may renumber rowids, and a key with a new name may be a new key. Either one would pair unrelated
  // rows, which then appear as updates.
  const isDeclared =
    key.length > 0 && key.every((name, at) => isSameName(name, shapes.base.keyColumns[at] ?? ''));
  // A small table that is dropped and created again gets its old root page, so that alone proves nothing.
  const isSameRoot = merged.rootPage === shapes.base.rootPage;
  if (isDeclared || (isSameRoot && key.length > 0)) return true;
  const table = projectionOf({ ...plan, columns: plan.columns.filter(({ base }) => base !== null) }, leader);
  // New rows normally get the highest rowids, so an insert below a changed row indicates renumbering.
  let hasInsert = false;
  for await (const { kind } of changedRows([sides.base, sides[leader]], table, 'all')) {
    if (kind === 'insert') hasInsert = key.length === 0;
    else if (hasInsert || (kind === 'update' && !isSameRoot)) return false;
  }
  return true;
}

/** Returns true if the side stores the column's values with another affinity than the merged table. */
export function isConverted({ shapes }: TablePlan, column: ColumnPlan, side: SideName): boolean {
  const own = column[side];
  return own !== null && affinityOf(own.declaredType, shapes[side].isStrict) !== column.affinity;
}

/** Returns the SQL that reads a merged column on one side, or null if that side lacks the column. */
export function expressionOf(plan: TablePlan, column: ColumnPlan, side: SideName): string | null {
  const own = column[side];
  if (own === null) return null;
  return isConverted(plan, column, side) ? stored(quoted(own.name), column.affinity) : quoted(own.name);
}

/** Returns a comparison of the base with one side, in which both have the merged table's columns. */
export function projectionOf(plan: TablePlan, side: 'source' | 'target'): ComparedTable {
  const { name, shapes, columns } = plan;
  const expressions = (of: SideName): (string | null)[] =>
    columns.map((column) => expressionOf(plan, column, of));
  return {
    name,
    shapes: [shapes.base, shapes[side]],
    columns: columns.map((column) => column.name),
    keyColumns: plan.key ?? [],
    defaults: new Map(columns.map((column) => [column.name, column.initial])),
    expressions: [expressions('base'), expressions(side)],
    pairing: pairingOf(plan, side),
  };
}

function pairingOf(plan: TablePlan, side: 'source' | 'target'): NonNullable<ComparedTable['pairing']> {
  const [before, after] = [plan.shapes.base, plan.shapes[side]];
  if (before.sql === after.sql) return 'pages';
  const isRetyped = plan.columns.some((column) => isConverted(plan, column, 'base'));
  const isOrdered =
    before.tree.kind === 'rowid'
      ? after.tree.kind === 'rowid'
      : !isRetyped && JSON.stringify(before.tree) === JSON.stringify(after.tree);
  if (plan.isRekeyed || !isOrdered) return 'unordered';
  // An unchanged page means unchanged rows only if every stored value still belongs to the same column.
  const isInPlace = before.columns.every((column, index) =>
    plan.columns.some((planned) => planned.base === column && planned[side] === after.columns[index]),
  );
  return isInPlace && !isRetyped && !plan.columns.some(({ isVolatile }) => isVolatile) ? 'pages' : 'ordered';
}
