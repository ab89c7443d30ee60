/** Observes, in a migration's transaction, whether a twin (twins.ts) does any harm to this volume. */
import { createHash } from 'node:crypto';
import { quoted } from '../../compute-node/engine/sql/api.ts';
import { queryOne, rejectionOf, runAll, type SqlConnection } from './connection.ts';
import type { Effect } from './formats/effects.ts';

/** Maps each column to a hash of its values, which is empty if the table is. */
type Contents = Map<string, string>;

/** Returns a function that says whether a table which has rows now has changed in its present columns. */
export async function watchRows(
  connection: SqlConnection,
  effects: readonly Effect[],
): Promise<() => Promise<boolean>> {
  const before = await contentsOf(connection, effects);
  return async () =>
    differences(before, await contentsOf(connection, effects)).some((key) => before.get(key));
}

/** Returns true if both orders succeed, with different results. It rolls back what it runs. */
export async function dependsOnOrder(
  connection: SqlConnection,
  first: readonly Effect[],
  second: readonly Effect[],
): Promise<boolean> {
  const resultOf = async (effects: readonly Effect[]): Promise<Contents | null> => {
    const failure = await rejectionOf(connection, ['SAVEPOINT trial', ...effects]);
    const contents = failure === null ? await contentsOf(connection, effects) : null;
    const objects = "SELECT sql FROM sqlite_schema WHERE type <> 'table' ORDER BY 1";
    contents?.set('', String(await queryOne(connection, objects)));
    await runAll(connection, ['ROLLBACK TO trial', 'RELEASE trial']);
    return contents;
  };
  const [planned, swapped] = [await resultOf([...first, ...second]), await resultOf([...second, ...first])];
  const differing = planned && swapped ? differences(planned, swapped) : [];
  // A column that also differs in the same order has random values or times.
  const again = differing.length > 0 ? await resultOf([...first, ...second]) : null;
  return differing.some((key) => again?.get(key) === planned?.get(key));
}

function differences(a: Contents, b: Contents): readonly string[] {
  return [...a.keys(), ...b.keys()].filter((key) => a.get(key) !== b.get(key));
}

async function contentsOf(connection: SqlConnection, effects: readonly Effect[]): Promise<Contents> {
  const contents: Contents = new Map();
  // A view that is about to be replaced may be unreadable.
  const onTables = effects.filter(({ sql }) => !/^(?:CREATE|DROP)\s+VIEW\b/i.test(sql));
  for (const table of new Set(onTables.map((effect) => effect.table))) {
    const info = { sql: 'SELECT name, pk FROM pragma_table_info(?)', args: [table] };
    const found = await queryOne(connection, info);
    const columns = found.map(([name]) => quoted(String(name)));
    const order = columns.filter((_, at) => found[at]?.[1] !== 0n).join() || 'NULL';
    const sql = `SELECT ${columns.map((name) => `quote(${name})`)} FROM ${quoted(table)} NOT INDEXED ORDER BY ${order}`;
    const hashes = columns.map(() => createHash('sha256'));
    let count = 0;
    await runAll(connection, columns.length > 0 ? [sql] : [], (_, rows) => {
      count += rows.length;
      for (const row of rows) for (const [at, hash] of hashes.entries()) hash.update(`${row[at]},`);
    });
    for (const [at, hash] of hashes.entries())
      contents.set(table + columns[at], count ? hash.digest('hex') : '');
  }
  return contents;
}
