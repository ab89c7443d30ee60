/** Determines a table's key, and which columns can be sorted without a full scan. */
import type { ApiError } from '../../api/request.ts';
import { execute } from '../../api/sql.ts';
import { text } from '../../api/value.ts';
import type { Table } from '../../state/schema.ts';
import { type ForeignKey, readForeignKeys } from './foreign-keys.ts';
import { nameSql } from './literal.ts';
import { reachedQuery } from './side-effects.ts';

export interface Shape {
  readonly table: Table;
  /**
   * The SQL expressions that identify a row, in order. The list is empty if there is no key, as in a view.
   */
  readonly keys: readonly string[];
  /** The columns that are the first column of an index. */
  readonly indexed: ReadonlySet<string>;
  readonly foreignKeys?: readonly ForeignKey[];
  /** False while the volume's schema keeps SQLean's functions off. */
  readonly canHash?: boolean;
  /** True if the table has a trigger or may replace rows, or a foreign key with an action refers to it. */
  readonly hasSideEffects?: boolean;
}

const INDEXES = `
SELECT l.origin, i.name FROM pragma_index_list(?) l JOIN pragma_index_info(l.name) i
WHERE i.seqno = 0 AND l.partial = 0`;

export async function readShape(source: string, table: Table, signal: AbortSignal): Promise<Shape> {
  if (table.kind === 'view') return { table, keys: [], indexed: new Set() };
  const { sql, args } = reachedQuery(table.name);
  const [{ rows }, reached, foreignKeys, canHash] = await Promise.all([
    execute(source, INDEXES, [text(table.name)], signal),
    execute(source, sql, args, signal),
    readForeignKeys(source, table.name, signal),
    execute(source, "SELECT crypto_sha256('')", [], signal).then(
      () => true,
      (error: ApiError) => error.code !== 'SQLITE_ERROR',
    ),
  ]);
  const indexes = rows.map(([origin, column]) => ({
    origin: origin?.type === 'text' ? origin.value : '',
    column: column?.type === 'text' ? column.value : '',
  }));
  return { ...shapeOf(table, indexes), foreignKeys, canHash, hasSideEffects: reached.rows.length > 0 };
}

export function shapeOf(
  table: Table,
  indexes: readonly { readonly origin: string; readonly column: string }[],
): Shape {
  const keyColumns = table.columns
    .filter(({ keyPlace }) => keyPlace > 0)
    .sort((a, b) => a.keyPlace - b.keyPlace);
  const indexed = new Set(indexes.map(({ column }) => column));
  if (table.isWithoutRowid) {
    indexed.add(keyColumns[0]!.name);
    return { table, keys: keyColumns.map(({ name }) => nameSql(name)), indexed };
  }
  const [only] = keyColumns;
  // A primary key has its own index unless it is an alias for the rowid.
  const isRowid =
    only?.type.toUpperCase() === 'INTEGER' &&
    keyColumns.length === 1 &&
    !indexes.some(({ origin }) => origin === 'pk');
  if (isRowid) {
    indexed.add(only.name);
    return { table, keys: [nameSql(only.name)], indexed };
  }
  const taken = new Set(table.columns.map(({ name }) => name.toLowerCase()));
  const rowid = ['rowid', '_rowid_', 'oid'].find((name) => !taken.has(name));
  return { table, keys: rowid === undefined ? [] : [rowid], indexed };
}
