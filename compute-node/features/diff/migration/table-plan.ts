/** Plans the merge of one table that has been migrated or renumbered on at least one side. */
import { randomBytes } from 'node:crypto';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { SqlValue } from '../../../engine/api.ts';
import { foldName, isSameName, quoted } from '../../../engine/sql/names.ts';
import { definitionOf } from '../../../engine/sql/table-definition.ts';
import { type Affinity, affinityOf } from '../../../engine/worker/sqlite/table-layout.ts';
import { defaultOf, hasVolatileDefault, stored } from '../defaults.ts';
import { addedColumns, isSameSql, withColumns } from '../definitions.ts';
import type { DeclaredColumn } from '../identity/declarations.ts';
import {
  describeIdentity,
  type Fate,
  hasLostNames,
  type TableIdentity,
  withDeclarations,
} from '../identity/identify.ts';
import type { ComparedTable } from '../rows.ts';
import type { TableColumn, TableShape } from '../schema.ts';
import { type DiffSide, queryOne } from '../side.ts';

export type SideName = 'base' | 'source' | 'target';
export type Branch = Exclude<SideName, 'base'>;
export type BySide<T> = Readonly<Record<SideName, T>>;
export type ByBranch<T> = Omit<BySide<T>, 'base'>;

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
  /** True if the column counts as added, although it may continue one of the base's. */
  readonly isOpen: boolean;
}

export interface TablePlan {
  readonly name: string;
  readonly shapes: BySide<TableShape>;
  /** The side whose definition the merged table has. With `both`, the two made the same migration. */
  readonly migratedIn: 'source' | 'target' | 'both';
  /** That side's table, with any columns that the other side has only added. */
  readonly merged: TableShape;
  /** True if the target's table must be changed to that definition. */
  readonly altersTarget: boolean;
  readonly columns: readonly ColumnPlan[];
  /** The base's columns that the merged table lacks. */
  readonly dropped: readonly TableColumn[];
  /**
   * The dropped columns that may instead have been kept or renamed, with their possible fates. The merge continues
   * only if all of those give the same result (lost-writes.ts).
   */
  readonly openColumns: ReadonlyMap<string, readonly Fate[]>;
  /**
   * The merged table's names for the base's primary key, by which rows are matched. It is empty for the
   * rowid, and null if rows cannot be matched across the migration.
   */
  readonly key: readonly string[] | null;
  /** True if the merged table's primary key is not the base's. */
  readonly isRekeyed: boolean;
  /** True for a side whose rowids may have been renumbered, if they are the table's only key. */
  readonly isRenumbered: ByBranch<boolean>;
  /** The renames and the rebuild that were recognised, as sentences. */
  readonly migrations: readonly string[];
}

export interface TableInputs {
  readonly sides: BySide<DiffSide>;
  readonly shapes: BySide<TableShape>;
  readonly identities: ByBranch<TableIdentity>;
  readonly declared: readonly DeclaredColumn[];
  readonly into: string;
}

/** Returns null if the table's rows can be merged as they are. */
export async function planTable(undeclared: TableInputs): Promise<TablePlan | null> {
  const inputs = withDeclared(undeclared);
  const { sides, shapes, identities, into } = inputs;
  const isKeyless = shapes.base.keyColumns.length === 0;
  const isRenumbered = {
    source: isKeyless && !identities.source.keepsRowids,
    target: isKeyless && !identities.target.keepsRowids,
  };
  const isMigrated = { source: hasMigrated(inputs, 'source'), target: hasMigrated(inputs, 'target') };
  if (![isRenumbered, isMigrated].some(({ source, target }) => source || target)) return null;
  refuseOutdatedMerge(inputs);
  const { migratedIn, merged } = mergedDefinition(inputs, isMigrated);
  const leader = migratedIn === 'target' ? 'target' : 'source';
  const fates = identities[leader].columns;
  const openColumns = new Map([...fates].filter(([, { length }]) => length > 1));
  const columns: ColumnPlan[] = [];
  for (const [index, column] of merged.columns.entries()) {
    const base =
      shapes.base.columns.find(
        ({ name }) => !openColumns.has(name) && fates.get(name)?.[0] === column.name,
      ) ?? null;
    const on = (side: 'source' | 'target'): TableColumn | null => {
      const own = shapes[side].columns;
      if (migratedIn === 'both' || side === leader) return own[index] ?? null;
      const added = own.slice(shapes.base.columns.length).find(({ name }) => isSameName(name, column.name));
      if (base !== null && added !== undefined) throw alteredOnBothSides(merged.name, into);
      return (base === null ? added : own[shapes.base.columns.indexOf(base)]) ?? null;
    };
    const isVolatile = base === null && hasVolatileDefault(column);
    columns.push({
      ...{ name: column.name, merged: column, base, source: on('source'), target: on('target'), isVolatile },
      affinity: affinityOf(column.declaredType, merged.isStrict),
      initial: isVolatile
        ? new Uint8Array(randomBytes(16))
        : base === null
          ? await defaultOf(sides[leader], merged, column)
          : null,
      isOpen: [...openColumns.values()].some((possible) => possible.includes(column.name)),
    });
  }
  const key = shapes.base.keyColumns.flatMap(
    (name) => columns.find(({ base }) => base?.name === name)?.name ?? [],
  );
  const isKeyKept = key.length === shapes.base.keyColumns.length;
  const isRekeyed = !isKeyKept || JSON.stringify(key) !== JSON.stringify(merged.keyColumns);
  const isMatched =
    isKeyKept &&
    identities[leader].movedTo === null &&
    (!isRekeyed || (await isUnique(sides[leader], merged.name, key)));
  const isCombined = merged !== shapes[leader];
  if (isCombined && !isMatched) throw alteredOnBothSides(merged.name, into);
  return {
    altersTarget: migratedIn === 'source' || isCombined,
    ...{ name: merged.name, shapes, migratedIn, merged, columns, openColumns, isRekeyed, isRenumbered },
    dropped: shapes.base.columns.filter((column) => !columns.some(({ base }) => base === column)),
    key: isMatched ? key : null,
    migrations: describeIdentity(merged.name, identities[leader]).map(
      (line) => `${line} ${migratedIn === 'both' ? 'on both sides' : `in the ${leader}`}`,
    ),
  };
}

/** Declarations describe the source's migration, or the target's if only the target has one. */
function withDeclared(inputs: TableInputs): TableInputs {
  const { shapes, identities, declared } = inputs;
  const side = !hasMigrated(inputs, 'source') && hasMigrated(inputs, 'target') ? 'target' : 'source';
  return {
    ...inputs,
    identities: { ...identities, [side]: withDeclarations(identities[side], shapes[side], declared) },
  };
}

/**
 * A migration can end with the old definition, for example if it drops a column and adds it again. If that is only
 * a doubt and the other side has changed the definition, the names decide.
 */
function hasMigrated({ shapes, identities }: TableInputs, side: 'source' | 'target'): boolean {
  const { columns, movedTo } = identities[side];
  const isDoubt = movedTo === null && [...columns].every(([name, fates]) => fates.includes(name));
  const isOtherAltered = shapes[side === 'source' ? 'target' : 'source'].sql !== shapes.base.sql;
  return (
    shapes[side].sql !== shapes.base.sql || (hasLostNames(identities[side]) && !(isDoubt && isOtherAltered))
  );
}

function mergedDefinition(
  { shapes: { base, source, target }, identities, into }: TableInputs,
  isMigrated: ByBranch<boolean>,
): Pick<TablePlan, 'migratedIn' | 'merged'> {
  if (!isMigrated.source) return { migratedIn: 'target', merged: target };
  if (!isMigrated.target) return { migratedIn: 'source', merged: source };
  if (isSameSql(source.sql, target.sql)) return { migratedIn: 'both', merged: source };
  const shapes = { source, target };
  // A side that only added columns follows the other one. An earlier merge may have carried some of them already.
  const [first] = (['target', 'source'] as const)
    .flatMap((leader) => {
      const other = leader === 'source' ? 'target' : 'source';
      const present = definitionOf(shapes[leader].sql).columns;
      const added = addedColumns(base.sql, shapes[other].sql)?.filter(
        ({ sql }) => !present.some((column) => isSameSql(column.sql, sql)),
      );
      const isClashing = added?.some(({ name }) => present.some((column) => isSameName(column.name, name)));
      const isPossible =
        added !== undefined && !isClashing && (added.length === 0 || !hasLostNames(identities[other]));
      return isPossible ? [{ leader, other, added } as const] : [];
    })
    .sort((a, b) => Number(a.added.length > 0) - Number(b.added.length > 0));
  if (first === undefined) throw alteredOnBothSides(base.name, into);
  const { leader, other, added } = first;
  const own = shapes[leader];
  if (added.length === 0) return { migratedIn: leader, merged: own };
  const columns = shapes[other].columns.filter(({ name }) => added.some((column) => column.name === name));
  return {
    migratedIn: leader,
    merged: { ...own, sql: withColumns(own.sql, added), columns: [...own.columns, ...columns] },
  };
}

/** Refuses a column that the target probably has from an earlier merge, and that the source has changed since. */
function refuseOutdatedMerge({ shapes: { base, source, target }, identities, into }: TableInputs): void {
  const has = ({ columns }: TableShape, name: string): boolean =>
    columns.some((one) => isSameName(one.name, name));
  const column = target.columns.find(
    ({ name }) => !has(base, name) && !has(source, name) && identities.source.usedNames.has(foldName(name)),
  );
  if (column === undefined) return;
  throw new TidemarkError(
    'MERGE_CONFLICT',
    `'${into}' has column '${column.name}' of table '${base.name}', which the source had too, and has since dropped or renamed`,
    {
      nextStep:
        'If you merged the source before, pass the point in time of that merge as --base SOURCE@WHEN.',
    },
  );
}

function alteredOnBothSides(table: string, into: string): TidemarkError {
  return new TidemarkError('MERGE_CONFLICT', `table '${table}' was altered differently on both sides`, {
    nextStep: `Give it the same definition, with the same order of columns, in the source and in '${into}', then merge again.`,
  });
}

/** Returns true if the columns of a former primary key still identify the table's rows. */
async function isUnique(side: DiffSide, table: string, key: readonly string[]): Promise<boolean> {
  if (key.length === 0) return false;
  const names = key.map(quoted);
  const duplicates = await queryOne(
    side,
    `SELECT 1 FROM ${quoted(table)} GROUP BY ${names.join(', ')}
     HAVING count(*) > 1 OR ${names.map((name) => `${name} IS NULL`).join(' OR ')} LIMIT 1`,
  );
  return duplicates.length === 0;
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
  if (before.sql === after.sql && plan.columns.every((column) => column.base?.name === column[side]?.name))
    return 'pages';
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
