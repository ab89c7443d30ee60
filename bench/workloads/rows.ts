/**
 * The table of the simple workloads. Its rows have an integer key and about a hundred bytes, like a small
 * business record.
 */
import { randomBytes } from 'node:crypto';
import type { Arg, SqlClient, SqlStatement } from '../ways/way.ts';

export const PAYLOAD_CHARS = 100;
const ROWS_PER_STATEMENT = 100;
const STATEMENTS_PER_INSERT = 50;

/**
 * Payloads are random, so that an update changes the whole row. They are slices of one text, which makes them
 * cheap to produce.
 */
const RANDOM_TEXT = randomBytes(384 * 1024).toString('base64');

export function payload(chars = PAYLOAD_CHARS): string {
  const from = Math.floor(Math.random() * (RANDOM_TEXT.length - chars));
  return RANDOM_TEXT.slice(from, from + chars);
}

/** Returns a random id from 1 to `count`. */
export function anyId(count: number): number {
  return 1 + Math.floor(Math.random() * count);
}

/** Creates `table(id INTEGER PRIMARY KEY, v TEXT)` with `rows` rows of `chars` characters. */
export async function fillTable(
  client: SqlClient,
  table: string,
  rows: number,
  chars = PAYLOAD_CHARS,
): Promise<void> {
  await client.run(`DROP TABLE IF EXISTS ${table}`, []);
  await client.run(`CREATE TABLE ${table} (id INTEGER PRIMARY KEY, v TEXT NOT NULL)`, []);
  await insertRows(client, table, rowsFrom(1, rows, chars));
}

/** Yields rows for such a table, with the ids `first` to `last`. */
export function* rowsFrom(first: number, last: number, chars = PAYLOAD_CHARS): Generator<readonly Arg[]> {
  for (let id = first; id <= last; id++) yield [id, payload(chars)];
}

/** Inserts complete rows with long statements in few transactions, which is the fastest way. */
export async function insertRows(
  client: SqlClient,
  table: string,
  rows: Iterable<readonly Arg[]>,
): Promise<void> {
  let statements: SqlStatement[] = [];
  for (const group of inGroups(rows, ROWS_PER_STATEMENT)) {
    statements.push({ sql: insertSql(table, group), args: group.flat() });
    if (statements.length < STATEMENTS_PER_INSERT) continue;
    await client.batch(statements, 'write');
    statements = [];
  }
  if (statements.length > 0) await client.batch(statements, 'write');
}

function* inGroups<T>(items: Iterable<T>, size: number): Generator<readonly T[]> {
  let group: T[] = [];
  for (const item of items) {
    group.push(item);
    if (group.length < size) continue;
    yield group;
    group = [];
  }
  if (group.length > 0) yield group;
}

/** The SQL is standard, so that every system accepts it. */
function insertSql(table: string, rows: readonly (readonly Arg[])[]): string {
  const values = `(${rows[0]!.map(() => '?').join(', ')})`;
  return `INSERT INTO ${table} VALUES ${rows.map(() => values).join(', ')}`;
}
