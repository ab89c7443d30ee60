/** Counts the rows and values that a database had before a migration, and lacks after it. */
import {
  foldName,
  isSameName,
  quoted,
  shadowTest,
  VIRTUAL_TABLES,
} from '../../../compute-node/engine/sql/api.ts';
import type { Loss, RowChanges } from './api.ts';
import { queryAll, queryOne, type SqlConnection } from '../../remote/connection.ts';
import { fateOf } from './fate.ts';
import type { MigrationStatement } from './script.ts';

interface Counts {
  readonly table: string;
  readonly rows: number;
  /** The number of values in each column that is not generated. */
  readonly values: ReadonlyMap<string, number>;
  readonly key: string;
}

/** `tables` are those that differ. A table or a column that ALTER TABLE has renamed is compared under its new name. */
export async function lossesOf(
  [before, after]: readonly [SqlConnection, SqlConnection],
  tables: readonly string[],
  changes: readonly RowChanges[],
  statements: readonly MigrationStatement[],
): Promise<readonly Loss[]> {
  const losses: Loss[] = [];
  // Only a dry run needs SQLite in the command, so it is loaded on demand.
  const observed = await (await import('./copied-columns.ts')).observe(before, statements);
  for (const table of tables) {
    const old = await countsOf(before, table);
    if (old === null || old.rows === 0) continue;
    const fate = fateOf(observed, table, [...old.values.keys()]);
    let now: Counts | null = null;
    for (const name of fate.names) now ??= await countsOf(after, name);
    if (now === null) {
      losses.push({ table, column: null, count: old.rows, isDropped: true });
      continue;
    }
    // A diff can tell a deleted row from a changed one only by a primary key that has stayed.
    const isKeyed = now.table === table && old.key !== '' && old.key === now.key;
    const deleted = isKeyed ? (changes.find((one) => isSameName(one.table, table))?.deleted ?? 0) : 0;
    const lostRows = Math.max(deleted, old.rows - now.rows);
    if (lostRows > 0) losses.push({ table, column: null, count: lostRows, isDropped: false });
    for (const [column, count] of old.values) {
      const name = fate.columns.get(column);
      const [, kept] = [...now.values].find(([other]) => name !== undefined && isSameName(other, name)) ?? [];
      // A rebuild may read a column only to filter or sort by it. Then all rows get the same default.
      const isDropped =
        kept === undefined ||
        (fate.isRebuilt &&
          kept > 0 &&
          lostRows === 0 &&
          !(await varies(after, now.table, name ?? column)) &&
          (await varies(before, table, column)));
      const lost = isDropped ? count : count - lostRows - kept;
      if (lost > 0) losses.push({ table, column, count: lost, isDropped });
    }
  }
  return losses;
}

async function varies(connection: SqlConnection, table: string, column: string): Promise<boolean> {
  const sql = `SELECT 1 FROM (SELECT DISTINCT ${quoted(column)} FROM ${quoted(table)} WHERE ${quoted(column)} NOTNULL LIMIT 2)`;
  return (await queryOne(connection, sql)).length === 2;
}

/** Returns null if there is no such table, or if it holds the index of a virtual table. */
async function countsOf(connection: SqlConnection, table: string): Promise<Counts | null> {
  const [kinds = [], columns = [], virtualTables = []] = await queryAll(connection, [
    { sql: "SELECT 1 FROM pragma_table_list(?) WHERE type <> 'view'", args: [table] },
    { sql: 'SELECT name, pk FROM pragma_table_xinfo(?) WHERE hidden = 0', args: [table] },
    { sql: VIRTUAL_TABLES, args: [] },
  ]);
  if (kinds.length === 0 || shadowTest(virtualTables)(table)) return null;
  const names = columns.map(([name]) => String(name));
  const counts = names.map((name) => `count(${quoted(name)})`);
  const sql = `SELECT count(*), ${counts.join()} FROM ${quoted(table)}`;
  const [[rows, ...values] = []] = await queryOne(connection, sql);
  return {
    table,
    rows: Number(rows),
    values: new Map(names.map((name, at) => [name, Number(values[at])])),
    key: columns.flatMap(([name, position]) => (position === 0n ? [] : foldName(String(name)))).join(),
  };
}
