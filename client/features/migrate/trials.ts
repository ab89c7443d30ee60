/** Observes, in a migration's transaction, whether a twin (twins.ts) does any harm to this volume. */
import { crc32 } from 'node:zlib';
import { quoted } from '../../../compute-node/engine/sql/api.ts';
import { queryOne, rejectionOf, runAll, type SqlConnection } from '../../remote/connection.ts';
import type { Effect } from './formats/effects.ts';

/** Maps each column to a checksum of its values, which is null if it has none. */
type Contents = Map<string, number | null>;
type Checksum = (value: string, soFar: number) => number;

/** Two files that insert rows give them other positions and rowids in the other order, which does no harm. */
const inAnyOrder: Checksum = (value, soFar) => (soFar + crc32(value)) % 2 ** 48;

/** Returns a function that says whether a table which has rows now has changed in its present columns. */
export async function watchRows(
  connection: SqlConnection,
  effects: readonly Effect[],
): Promise<() => Promise<boolean>> {
  const read = (): Promise<Contents> => contentsOf(connection, effects, crc32);
  const before = await read();
  return async () => lostFrom(before, await read()).some((key) => before.get(key) !== null);
}

/** Throws `error` if the other order leaves something that the planned one does not. It rolls back what it runs. */
export async function tryBothOrders(
  connection: SqlConnection,
  [first, second]: readonly [readonly Effect[], readonly Effect[]],
  error: Error,
): Promise<void> {
  const resultOf = async (effects: readonly Effect[]): Promise<Contents | null> => {
    const failure = await rejectionOf(connection, ['SAVEPOINT trial', ...effects]);
    // A conflict clause or a trigger has rolled back the whole transaction.
    if (connection.isAutocommit) throw error;
    const contents = failure === null ? await contentsOf(connection, effects, inAnyOrder) : null;
    const objects = await queryOne(connection, "SELECT sql FROM sqlite_schema WHERE type <> 'table'");
    for (const [sql] of objects) contents?.set(String(sql), null);
    await runAll(connection, ['ROLLBACK TO trial', 'RELEASE trial']);
    return contents;
  };
  const [planned, swapped] = [await resultOf([...first, ...second]), await resultOf([...second, ...first])];
  const differing = planned && swapped ? lostFrom(swapped, planned) : [];
  // A column that also differs in the same order has random values or times.
  const again = differing.length > 0 ? await resultOf([...first, ...second]) : null;
  if (differing.some((key) => again?.get(key) === planned?.get(key))) throw error;
}

function lostFrom(a: Contents, b: Contents): readonly string[] {
  return [...a.keys()].filter((key) => a.get(key) !== b.get(key));
}

/** A view or a full-text index may be unreadable until a later statement replaces it, and then has no values. */
async function contentsOf(volume: SqlConnection, of: readonly Effect[], add: Checksum): Promise<Contents> {
  const contents: Contents = new Map();
  const onTables = of.filter(({ schema }) => schema?.type !== 'VIEW');
  for (const table of new Set(onTables.map((effect) => effect.table))) {
    const found = await queryOne(volume, { sql: 'SELECT name, pk FROM pragma_table_info(?)', args: [table] });
    const columns = found.map(([name]) => quoted(String(name)));
    const order = columns.filter((_, at) => found[at]?.[1] !== 0n).join() || 'NULL';
    const sql = `SELECT ${columns.map((name) => `quote(${name})`)} FROM ${quoted(table)} NOT INDEXED ORDER BY ${order}`;
    let sums: readonly number[] = [];
    await rejectionOf(volume, columns.length > 0 ? [sql] : [], (_, rows) => {
      for (const row of rows) sums = row.map((value, at) => add(`${value},`, sums[at] ?? 0));
    });
    for (const [at, column] of columns.entries()) contents.set(table + column, sums[at] ?? null);
  }
  return contents;
}
