/** Reads one side's schema: its tables, their keys and their root pages. It also compares two schemas. */
import { TidemarkError } from '../../../src/base/errors.ts';
import { hasEscapedBytes } from '../../engine/exact-text.ts';
import { type ForeignKey, foreignKeyOf, foreignKeysQuery } from '../../engine/sql/foreign-keys.ts';
import { foldName, quoted } from '../../engine/sql/names.ts';
import { verifyColumnNames } from '../../engine/sql/table-definition.ts';
import { shadowOwners } from '../../engine/sql/virtual-table-definition.ts';
import { type DiffSide, type Query, type Row, queryOne } from './side.ts';
import type { KeyColumn } from '../../engine/database-file/record.ts';

export interface TableColumn {
  readonly name: string;
  readonly declaredType: string;
  /** The default value as a SQL expression, or null if there is none. */
  readonly defaultSql: string | null;
  /** The column's 1-based position in the primary key, or 0 if it is not a key column. */
  readonly keyPlace: number;
  readonly isNotNull?: boolean;
}

/** How a row is found in its table's tree. */
type RowTree =
  | {
      readonly kind: 'rowid';
      /** A name for the rowid, or null if columns hide all three and there is no INTEGER PRIMARY KEY. */
      readonly rowidName: string | null;
      /** True if the primary key is an INTEGER PRIMARY KEY, which is the rowid itself. */
      readonly isKey: boolean;
    }
  /** A WITHOUT ROWID table is keyed by its primary key columns, in this order. */
  | { readonly kind: 'key'; readonly columns: readonly KeyColumn[] };

export interface TableShape {
  readonly name: string;
  readonly sql: string;
  readonly rootPage: number;
  /** The columns, excluding generated ones. */
  readonly columns: readonly TableColumn[];
  readonly tree: RowTree;
  /** The primary key's columns in key order. Empty if the table has no primary key. */
  readonly keyColumns: readonly string[];
  /** True for a shadow table of a virtual table. */
  readonly isShadow: boolean;
  readonly isStrict: boolean;
}

interface IndexShape {
  readonly name: string;
  readonly rootPage: number;
  readonly columns: readonly KeyColumn[];
}

export interface SchemaObject {
  readonly type: string;
  readonly name: string;
  readonly table: string;
  readonly sql: string;
}

export interface Schema {
  readonly tables: ReadonlyMap<string, TableShape>;
  readonly objects: readonly SchemaObject[];
  readonly foreignKeys: readonly ForeignKey[];
}

export interface SchemaOnSide {
  readonly side: DiffSide;
  readonly schema: Schema;
}

export type SchemaChange =
  | { readonly kind: 'created'; readonly object: SchemaObject }
  | { readonly kind: 'dropped'; readonly object: SchemaObject }
  | { readonly kind: 'altered'; readonly object: SchemaObject; readonly before: SchemaObject };

const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];

export async function readSchema(side: DiffSide): Promise<Schema> {
  const [objects = [], list = [], keys = []] = await side.query([
    { sql: 'SELECT type, name, tbl_name, sql, rootpage FROM sqlite_schema', args: [] },
    { sql: 'PRAGMA table_list', args: [] },
    { sql: foreignKeysQuery(), args: [] },
  ]);
  const kinds = new Map(
    list
      .filter((row) => row[0] === 'main')
      .map((row) => [text(row[1]), { wr: row[4] === 1n, strict: row[5] === 1n }]),
  );
  const stored = objects.filter((row) => text(row[0]) === 'table' && row[4] !== 0n && row[4] !== null);
  const ownerOf = shadowOwners(objects.map((row) => ({ name: text(row[1]), sql: text(row[3]) })));
  const tables = new Map<string, TableShape>();
  const shapes = await readShapes(
    side,
    stored.map((row) => ({ name: text(row[1]), sql: text(row[3]) })),
    (name) => kinds.get(name)?.wr ?? false,
  );
  for (const row of stored) {
    const name = text(row[1]);
    const shape = shapes.get(name);
    if (shape === undefined) continue;
    tables.set(name, {
      name,
      sql: text(row[3]),
      rootPage: Number(row[4]),
      isShadow: ownerOf(name) !== null,
      isStrict: kinds.get(name)?.strict ?? false,
      ...shape,
    });
  }
  return {
    tables,
    foreignKeys: keys.map(foreignKeyOf),
    objects: objects
      .filter((row) => row[3] !== null && !text(row[1]).startsWith('sqlite_'))
      .map((row) => ({ type: text(row[0]), name: text(row[1]), table: text(row[2]), sql: text(row[3]) })),
  };
}

type Shape = Pick<TableShape, 'columns' | 'tree' | 'keyColumns'>;

async function readShapes(
  side: DiffSide,
  tables: readonly Pick<TableShape, 'name' | 'sql'>[],
  isWithoutRowid: (name: string) => boolean,
): Promise<ReadonlyMap<string, Shape>> {
  const shapes = new Map<string, Shape>();
  const responses = await side.query(
    tables.flatMap(({ name }): Query[] => [
      { sql: `PRAGMA table_xinfo(${quoted(name)})`, args: [] },
      {
        sql: `SELECT x.name, x.coll, x."desc" FROM pragma_index_list(?1) AS l, pragma_index_xinfo(l.name) AS x WHERE l.origin = 'pk' AND x.key ORDER BY x.seqno`,
        args: [name],
      },
    ]),
  );
  for (const [index, { name, sql }] of tables.entries()) {
    const info = responses[2 * index] ?? [];
    const key = responses[2 * index + 1] ?? [];
    const columns = info
      // Skip generated columns and the hidden columns of virtual tables.
      .filter((row) => row[6] === 0n)
      .map((row) => ({
        name: text(row[1]),
        declaredType: text(row[2] ?? ''),
        defaultSql: row[4] === null || row[4] === undefined ? null : text(row[4]),
        keyPlace: Number(row[5]),
        isNotNull: row[3] === 1n,
      }));
    refuseUnwritableNames([name, ...columns.map((column) => column.name)]);
    const declared = info.map((row) => text(row[1]));
    verifyColumnNames(name, sql, declared);
    const keyColumns = columns
      .filter(({ keyPlace }) => keyPlace > 0)
      .sort((a, b) => a.keyPlace - b.keyPlace)
      .map((column) => column.name);
    const allNames = new Set(declared.map(foldName));
    // An INTEGER PRIMARY KEY is the one key that needs no index.
    const isKey = keyColumns.length === 1 && key.length === 0;
    const tree: RowTree = isWithoutRowid(name)
      ? { kind: 'key', columns: key.map(keyColumn) }
      : { kind: 'rowid', rowidName: rowidName(allNames, isKey ? keyColumns[0] : undefined), isKey };
    shapes.set(name, { columns, tree, keyColumns });
  }
  return shapes;
}

/** Rejects non-UTF-8 names. Statements are UTF-8, and SQLite reads an unknown quoted name as a string. */
function refuseUnwritableNames(names: readonly string[]): void {
  const name = names.find(hasEscapedBytes);
  if (name === undefined) return;
  throw new TidemarkError('UNSUPPORTED', `the table or column name '${name.toWellFormed()}' is not UTF-8`, {
    nextStep: 'Export the volume, rename it with the program that created it, and import the file again.',
  });
}

function rowidName(taken: ReadonlySet<string>, key: string | undefined): string | null {
  return ROWID_NAMES.find((name) => !taken.has(name)) ?? key ?? null;
}

function keyColumn(row: Row): KeyColumn {
  return { name: text(row[0]), collation: text(row[1]), isDescending: row[2] === 1n };
}

/** Returns the names of the primary key's columns, or else the name of the rowid. */
export function rowKeyOf({ keyColumns, tree }: TableShape): readonly string[] {
  return keyColumns.length > 0 || tree.kind === 'key' || tree.rowidName === null
    ? keyColumns
    : [tree.rowidName];
}

/** Returns every index that has its own b-tree. */
export async function readIndexes(side: DiffSide): Promise<readonly IndexShape[]> {
  const rows = await queryOne(
    side,
    `SELECT s.name, s.rootpage, x.name, x.coll, x."desc"
       FROM sqlite_schema AS s, pragma_index_xinfo(s.name) AS x
      WHERE s.type = 'index' AND s.rootpage > 0 ORDER BY s.name, x.seqno`,
  );
  const indexes = new Map<string, IndexShape & { columns: KeyColumn[] }>();
  for (const [name, rootPage, ...column] of rows) {
    const known = indexes.getOrInsert(text(name), {
      name: text(name),
      rootPage: Number(rootPage),
      columns: [],
    });
    known.columns.push(keyColumn([column[0] ?? '', column[1] ?? 'BINARY', column[2] ?? 0n]));
  }
  return [...indexes.values()];
}

export function schemaChanges(before: Schema, after: Schema): readonly SchemaChange[] {
  const keyOf = ({ type, name }: SchemaObject) => `${type} ${foldName(name)}`;
  const old = new Map(before.objects.map((object) => [keyOf(object), object]));
  const now = new Map(after.objects.map((object) => [keyOf(object), object]));
  const changes: SchemaChange[] = [];
  for (const [key, object] of old) if (!now.has(key)) changes.push({ kind: 'dropped', object });
  for (const [key, object] of now) {
    const was = old.get(key);
    if (was === undefined) changes.push({ kind: 'created', object });
    else if (was.sql !== object.sql) changes.push({ kind: 'altered', object, before: was });
  }
  return changes;
}

function text(value: Row[number] | undefined): string {
  return typeof value === 'string' ? value : String(value ?? '');
}
