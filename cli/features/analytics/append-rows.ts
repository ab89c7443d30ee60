/**
 * Adds rows to a DuckDB table.
 *
 * The values of a mixed column pass through a temporary table, with a plain column for each storage class. DuckDB's
 * package has two ways to append a union itself, and neither will do: `appendValue` takes kilobytes of native memory
 * for each value until the event loop turns, and a data chunk stores a NULL that queries take for a value.
 */
import type { DuckDBAppender } from '@duckdb/node-api';
import {
  CLASS_TYPES,
  type ColumnLayout,
  type ColumnType,
  classesOf,
  classOf,
  convertedSql,
  type StorageClass,
  typeOf,
  type Value,
} from './column-types.ts';
import type { DuckSession } from './duckdb.ts';

/** A temporary table hides a view of its name, but SQLite lets no table have this one. */
const STAGED = 'sqlite_staged';

type Place = readonly [table: string, schema: string, catalog?: string];

/** A column that the appender writes. */
interface Field {
  /** The position of its value in a row. */
  readonly index: number;
  readonly type: ColumnType;
  /** For a part of a mixed column, the only storage class that it takes. */
  readonly only?: StorageClass;
}

/** The values must fit the columns. Each row ends with one more value, which is a rowid or null. */
export async function appendRows(
  session: DuckSession,
  place: Place,
  columns: readonly ColumnLayout[],
  rows: Iterable<readonly Value[]>,
): Promise<void> {
  const fields: Field[] = [];
  const add = (field: Field): string => `f${fields.push(field) - 1}`;
  const list = columns.map((column, index) => {
    if (typeOf(column) !== 'UNION') return add({ index, type: typeOf(column) });
    const parts = classesOf(column).map((only) => [only, add({ index, type: CLASS_TYPES[only], only })]);
    return convertedSql(Object.fromEntries(parts), column);
  });
  list.push(add({ index: columns.length, type: 'BIGINT' }));
  if (fields.every(({ only }) => only === undefined)) return appendFields(session, place, fields, rows);
  await session.run(`CREATE TEMP TABLE ${STAGED} (${fields.map(({ type }, at) => `f${at} ${type}`).join()})`);
  await appendFields(session, [STAGED, 'main', 'temp'], fields, rows);
  await session.run(
    `INSERT INTO ${place.toReversed().join('.')} SELECT ${list.join()} FROM ${STAGED}; DROP TABLE ${STAGED}`,
  );
}

async function appendFields(
  session: DuckSession,
  place: Place,
  fields: readonly Field[],
  rows: Iterable<readonly Value[]>,
): Promise<void> {
  const appender = await session.connection.createAppender(...place);
  try {
    for (const values of rows) {
      for (const { index, type, only } of fields) {
        const value = values[index] ?? null;
        append(appender, type, only === undefined ? value : partOf(value, only));
      }
      appender.endRow();
    }
  } finally {
    appender.closeSync();
  }
}

function partOf(value: Value, only: StorageClass): Value {
  if (value === null) return null;
  const [name, plain] = classOf(value);
  return name === only ? plain : null;
}

function append(appender: DuckDBAppender, type: ColumnType, value: Value): void {
  if (value === null) appender.appendNull();
  else if (type === 'BIGINT') appender.appendBigInt(value as bigint);
  else if (type === 'VARCHAR') appender.appendVarchar(value as string);
  else if (type === 'DOUBLE') appender.appendDouble(Number(value));
  else appender.appendBlob(value as Uint8Array);
}
