/**
 * Computes the row and schema changes that turn the left read point into the right one. The cost grows with
 * the size of the difference, because the search starts from the pages that changed (changed-keys.ts).
 */
import { scaledToMemory } from '../../../src/adapters/process-memory.ts';
import type { SqlValue } from '../../engine/api.ts';
import { foldName, isInternalName, isSameName, quoted } from '../../engine/sql/names.ts';
import {
  type ChangedKeys,
  type FindOptions,
  MAX_CHANGED_KEYS,
  MAX_HELD_BYTES,
  type TreePair,
  findChangedKeys,
} from './changed-keys.ts';
import { constantDefaultOf } from './defaults.ts';
import { noSuchTable } from './missing-table.ts';
import { type NumberChange, numberChanges } from './numbers.ts';
import { PagePair, type SideIndex } from './pages.ts';
import { type ComparedTable, type RowChange, changedRows } from './rows.ts';
import {
  type Schema,
  type SchemaChange,
  type SchemaOnSide,
  type TableShape,
  readIndexes,
  readSchema,
  schemaChanges,
} from './schema.ts';
import type { DiffSide } from './side.ts';
import type { Tree } from './trees.ts';

export type DiffEvent =
  | { readonly kind: 'schema'; readonly change: SchemaChange }
  | { readonly kind: 'number'; readonly change: NumberChange }
  | { readonly kind: 'table'; readonly table: ComparedTable }
  | { readonly kind: 'row'; readonly table: ComparedTable; readonly change: RowChange }
  | {
      readonly kind: 'end';
      /** The number of pages that may differ. `pagesRead` counts the pages read on both sides together. */
      readonly changedPages: number;
      readonly pagesRead: number;
      /** The tables whose rows were all compared, instead of only those found through changed pages. */
      readonly comparedInFull: readonly string[];
    };

export interface DiffRequest {
  readonly sides: readonly [DiffSide, DiffSide];
  /** A superset of the pages that differ. */
  readonly changedPages: ReadonlySet<number>;
  /** The only table to compare, or null for all tables. */
  readonly table: string | null;
  /** Above this many changed rows in one table, all of its rows are compared. */
  readonly maxKeys?: number;
  /** The memory limit for rows that were found in changed pages and have not been queried yet. */
  readonly maxHeldBytes?: number;
  readonly projections?: Projections;
  /** Returns the tables whose columns are not simply matched by name. */
  readonly findOldNames?: (left: SchemaOnSide, right: SchemaOnSide) => Promise<ReadonlyMap<string, OldNames>>;
}

/** Maps each column of a table on the right side to its name on the left side. New columns are absent. */
export type OldNames = ReadonlyMap<string, string>;

/** Maps table names to another way of comparing their rows, or to null if their rows are to be skipped. */
export type Projections = ReadonlyMap<string, ComparedTable | null>;

export async function* diff({
  sides,
  changedPages,
  table: only,
  maxKeys = MAX_CHANGED_KEYS,
  maxHeldBytes = scaledToMemory(MAX_HELD_BYTES),
  projections,
  findOldNames,
}: DiffRequest): AsyncGenerator<DiffEvent> {
  const pages = new PagePair(sides, changedPages);
  const comparedInFull: string[] = [];
  if (changedPages.size > 0 || only !== null) {
    const [left, right] = await Promise.all([readSchema(sides[0]), readSchema(sides[1])]);
    if (only !== null) refuseUnknown(only, left, right);
    const wanted = (name: string) => only === null || isSameName(name, only);
    for (const change of schemaChanges(left, right)) {
      if (only === null || wanted(change.object.table)) yield { kind: 'schema', change };
    }
    for (const change of await numberChanges(sides, [left, right])) {
      if (only === null || (change.table !== null && wanted(change.table))) yield { kind: 'number', change };
    }
    const oldNames = await findOldNames?.(
      { side: sides[0], schema: left },
      { side: sides[1], schema: right },
    );
    // A merge brings projections, and knows its tables by their exact names.
    const paired = projections === undefined ? withNamesOf(right, left) : left;
    const tables = await comparedTables(sides, paired, right, oldNames);
    const keys = await keysOf(sides, pages, [left, right], tables, { maxKeys, maxHeldBytes });
    for (const [index, plain] of tables.entries()) {
      const projected = projections?.get(plain.name);
      if (!wanted(plain.name) || projected === null) continue;
      // A table whose key differs has two entries, and its projection replaces both.
      if (projected !== undefined && plain.shapes[1] === null) continue;
      const table = projected ?? plain;
      const isScanned =
        projected === undefined
          ? plain.pairing === 'ordered'
          : plain.shapes[0] === null || projected.pairing !== 'pages';
      const changed = isScanned ? 'all' : (keys[index] ?? 'all');
      if (changed === 'all') comparedInFull.push(table.name);
      let isFirst = true;
      for await (const change of changedRows(sides, table, changed)) {
        if (isFirst) yield { kind: 'table', table };
        isFirst = false;
        yield { kind: 'row', table, change };
      }
    }
  }
  yield { kind: 'end', changedPages: changedPages.size, pagesRead: pages.pagesRead, comparedInFull };
}

/** Lists each table of `left` under the name that it has in `right`, which may differ in case. */
function withNamesOf(right: Schema, left: Schema): Schema {
  const names = new Map([...right.tables.keys()].map((name) => [foldName(name), name]));
  return {
    ...left,
    tables: new Map([...left.tables].map(([name, shape]) => [names.get(foldName(name)) ?? name, shape])),
  };
}

/** Throws BAD_REQUEST unless the table exists on at least one side. */
function refuseUnknown(name: string, ...schemas: readonly Schema[]): void {
  const names = new Set(
    schemas.flatMap(({ tables, objects }) => [...tables.keys(), ...objects.map(({ table }) => table)]),
  );
  if ([...names].some((known) => isSameName(known, name))) return;
  throw noSuchTable(name, names, 'either side');
}

/** Returns the changed keys of each table, in the order of `tables`. */
async function keysOf(
  sides: readonly [DiffSide, DiffSide],
  pages: PagePair,
  schemas: readonly [Schema, Schema],
  tables: readonly ComparedTable[],
  limits: Pick<FindOptions, 'maxKeys' | 'maxHeldBytes'>,
): Promise<readonly ChangedKeys[]> {
  const treeOn = (shape: TableShape | null | undefined): Tree | null =>
    shape === null || shape === undefined ? null : treeOf(shape);
  const pairs = tables.map(({ shapes }, index): TreePair => {
    return { id: `${index}`, sides: [treeOn(shapes[0]), treeOn(shapes[1])] };
  });
  // SQLite's internal tables are included only to account for their overflow pages.
  const internal = new Set(schemas.flatMap((schema) => [...schema.tables.keys()].filter(isInternalName)));
  for (const name of internal) {
    const [left, right] = schemas.map((schema) => schema.tables.get(name));
    pairs.push({ id: name, sides: [treeOn(left), treeOn(right)] });
  }
  const schemaTree: Tree = { kind: 'rowid', rootPage: 1 };
  pairs.push({ id: 'sqlite_schema', sides: [schemaTree, schemaTree] });
  const indexes = async (side: SideIndex): Promise<readonly Tree[]> =>
    (await readIndexes(sides[side])).map(({ rootPage, columns }) => ({
      kind: 'key',
      rootPage,
      columns,
    }));
  const found = await findChangedKeys({ pages, tables: pairs, indexes, ...limits });
  return tables.map((_, index) => found.get(`${index}`) ?? 'all');
}

function treeOf({ tree, rootPage }: TableShape): Tree {
  return tree.kind === 'rowid'
    ? { kind: 'rowid', rootPage }
    : { kind: 'key', rootPage, columns: tree.columns };
}

/**
 * Returns the tables of both sides. A table whose key differs counts as one dropped and one created table.
 */
async function comparedTables(
  sides: readonly [DiffSide, DiffSide],
  left: Schema,
  right: Schema,
  altered: ReadonlyMap<string, OldNames> = new Map(),
): Promise<readonly ComparedTable[]> {
  const tables: ComparedTable[] = [];
  const single = (shape: TableShape, side: SideIndex): ComparedTable => ({
    name: shape.name,
    shapes: side === 0 ? [shape, null] : [null, shape],
    columns: shape.columns.map(({ name }) => name),
    keyColumns: shape.keyColumns,
    defaults: new Map(),
  });
  for (const name of [...new Set([...left.tables.keys(), ...right.tables.keys()])].sort()) {
    if (isInternalName(name)) continue;
    const before = left.tables.get(name);
    const after = right.tables.get(name);
    const oldNames = altered.get(name) ?? sameNames(before, after);
    if (before === undefined || after === undefined || !areAlike(before, after, oldNames)) {
      if (before !== undefined) tables.push(single(before, 0));
      if (after !== undefined) tables.push(single(after, 1));
      continue;
    }
    tables.push({
      name,
      shapes: [before, after],
      columns: after.columns.map((column) => column.name),
      keyColumns: after.keyColumns,
      defaults: await defaultsOf(sides[1], after, oldNames),
      ...((altered.has(name) || before.name !== name) && matching(before, after, oldNames)),
    });
  }
  return tables;
}

/** Matches columns by name. Where a table's name has changed its case, those of its columns may have too. */
function sameNames(before: TableShape | undefined, after: TableShape | undefined): OldNames {
  const candidates = before?.name === after?.name ? [] : (after?.columns ?? []);
  return new Map(
    before?.columns.map(({ name }) => [
      candidates.find((one) => isSameName(one.name, name))?.name ?? name,
      name,
    ]),
  );
}

function areAlike(before: TableShape, after: TableShape, oldNames: OldNames): boolean {
  const form = ({ tree, keyColumns }: TableShape, nameOf: (name: string) => string | undefined) =>
    JSON.stringify([
      tree.kind,
      keyColumns.map(nameOf),
      tree.kind === 'key' ? tree.columns.map((column) => ({ ...column, name: nameOf(column.name) })) : null,
    ]);
  return form(before, (name) => name) === form(after, (name) => oldNames.get(name));
}

/** A row with unchanged bytes is unchanged only if every column has kept its position. Otherwise all are compared. */
function matching(
  before: TableShape,
  after: TableShape,
  oldNames: OldNames,
): Pick<ComparedTable, 'expressions' | 'pairing'> {
  const sources = after.columns.map(({ name }) => oldNames.get(name));
  return {
    expressions: [
      sources.map((name) => (name === undefined ? null : quoted(name))),
      after.columns.map(({ name }) => quoted(name)),
    ],
    pairing: sources.every((name, at) => name === before.columns[at]?.name) ? 'pages' : 'ordered',
  };
}

async function defaultsOf(
  side: DiffSide,
  after: TableShape,
  oldNames: OldNames,
): Promise<ReadonlyMap<string, SqlValue>> {
  const defaults = new Map<string, SqlValue>();
  for (const column of after.columns) {
    if (!oldNames.has(column.name))
      defaults.set(column.name, (await constantDefaultOf(side, after, column)) ?? null);
  }
  return defaults;
}
