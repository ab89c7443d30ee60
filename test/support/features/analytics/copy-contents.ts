/** Reads a SQLite database and a copy of it into the same form, without the copy's own code. */
import {
  DuckDBBlobValue,
  type DuckDBConnection,
  DuckDBStructValue,
  DuckDBUnionValue,
  type DuckDBValue,
} from '@duckdb/node-api';
import { textLiteral } from '../../../../cli/features/analytics/duckdb.ts';
import { quoted } from '../../../../compute-node/engine/sql/names.ts';
import type { TextRows } from './changing-schemas.ts';

/** For each table, its column names, and its rows as sorted text. */
export type Contents = Record<string, { columns: string[]; rows: string[] }>;

const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex').toUpperCase();

/** Integers count as reals in the columns for which docs/reference/analytics-sql.md promises DOUBLE. */
export async function contentsOfSqlite(rows: TextRows): Promise<Contents> {
  const contents: Contents = {};
  const tables =
    "SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'table' AND name NOT LIKE 'sqlite%'";
  for (const [table = ''] of await rows(tables)) {
    const columns = (await rows(`SELECT name FROM pragma_table_info(${textLiteral(table)})`)).map(
      ([name]) => name!,
    );
    const list = columns
      .map(quoted)
      .map((c) => `typeof(${c}) || ':' || iif(typeof(${c}) IN ('integer', 'real'), quote(${c}), hex(${c}))`);
    const found = await rows(`SELECT ${list.join()} FROM ${quoted(table)}`);
    const isDouble = columns.map((_, index) => {
      const cells = found.map((row) => row[index]!.split(':')).filter(([type]) => /integer|real/.test(type!));
      const fits = ([type, text]: string[]) => (type === 'integer') === Number.isSafeInteger(Number(text));
      return cells.every(fits) && cells.some(([type]) => type === 'real');
    });
    const normal = (cell: string, index: number): string =>
      cell.startsWith('real') || (isDouble[index] && cell.startsWith('integer'))
        ? `real:${Number(cell.split(':')[1])}`
        : cell;
    contents[table] = { columns, rows: found.map((row) => row.map(normal).join(' ')).sort() };
  }
  return contents;
}

export async function contentsOfCopy(connection: DuckDBConnection): Promise<Contents> {
  const contents: Contents = {};
  const views = await connection.runAndReadAll('SELECT view_name FROM duckdb_views() WHERE NOT internal');
  for (const [table] of views.getRows()) {
    const result = await connection.runAndReadAll(`FROM main.${quoted(String(table))}`);
    contents[String(table)] = {
      columns: result.columnNames(),
      rows: result
        .getRows()
        .map((row) => row.map(cellOf).join(' '))
        .sort(),
    };
  }
  return contents;
}

function cellOf(value: DuckDBValue): string {
  if (value instanceof DuckDBUnionValue)
    return value.tag === 'raw_text' ? cellOf(value.value).replace('blob', 'text') : cellOf(value.value);
  if (value instanceof DuckDBStructValue)
    return cellOf(value.entries.integer ?? value.entries.approximate ?? null);
  if (value instanceof DuckDBBlobValue) return `blob:${hex(value.bytes)}`;
  if (typeof value === 'string') return `text:${hex(Buffer.from(value))}`;
  return value === null ? 'null:' : `${typeof value === 'bigint' ? 'integer' : 'real'}:${value}`;
}
