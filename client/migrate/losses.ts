/** Counts the rows and values that a database had before a migration, and lacks after it. */
import { foldName, isSameName, quoted } from '../../compute-node/engine/sql/names.ts';
import { keywordOf } from '../../compute-node/engine/sql/syntax.ts';
import { tokensOf } from '../../compute-node/engine/sql/tokens.ts';
import { verbOf } from '../../compute-node/engine/sql/words.ts';
import type { Loss, RowChanges } from './api.ts';
import { queryAll, queryOne, type SqlConnection } from './connection.ts';
import type { MigrationStatement } from './script.ts';

interface Counts {
  readonly rows: number;
  /** The number of values in each column. */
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
  const renames = statements.flatMap(({ sql }) => renameOf(sql) ?? []);
  const losses: Loss[] = [];
  for (const table of tables) {
    const old = await countsOf(before, table);
    if (old === null || old.rows === 0) continue;
    const own = await countsOf(after, table);
    const now = own ?? (await countsOf(after, namesOf(renames, table, '').table));
    if (now === null) {
      losses.push({ table, column: null, count: old.rows, isDropped: true });
      continue;
    }
    // A diff can tell a deleted row from a changed one only by a primary key that has stayed.
    const isKeyed = own !== null && old.key !== '' && old.key === now.key;
    const deleted = isKeyed ? (changes.find((one) => one.table === table)?.deleted ?? 0) : 0;
    const lostRows = Math.max(deleted, old.rows - now.rows);
    if (lostRows > 0) losses.push({ table, column: null, count: lostRows, isDropped: false });
    for (const [column, count] of old.values) {
      const names = [namesOf(renames, table, column).column, column];
      const kept = names
        .map((name) => [...now.values].find(([other]) => isSameName(other, name))?.[1])
        .find((one) => one !== undefined);
      const lost = kept === undefined ? count : count - lostRows - kept;
      if (lost > 0) losses.push({ table, column, count: lost, isDropped: kept === undefined });
    }
  }
  return losses;
}

/** Returns null if there is no such table, or if it holds the index of a virtual table. */
async function countsOf(connection: SqlConnection, table: string): Promise<Counts | null> {
  const [kinds = [], columns = []] = await queryAll(connection, [
    { sql: "SELECT 1 FROM pragma_table_list(?) WHERE type IN ('table', 'virtual')", args: [table] },
    { sql: 'SELECT name, pk FROM pragma_table_xinfo(?) WHERE hidden <> 1', args: [table] },
  ]);
  if (kinds.length === 0) return null;
  const names = columns.map(([name]) => String(name));
  const counts = names.map((name) => `count(${quoted(name)})`);
  const [[rows, ...values] = []] = await queryOne(
    connection,
    `SELECT count(*), ${counts.join()} FROM ${quoted(table)}`,
  );
  return {
    rows: Number(rows),
    values: new Map(names.map((name, at) => [name, Number(values[at])])),
    key: columns.flatMap(([name, position]) => (position === 0n ? [] : foldName(String(name)))).join(),
  };
}

interface Rename {
  readonly table: string;
  /** The old name of the column, or null if the table is renamed. */
  readonly column: string | null;
  readonly to: string;
}

function renameOf(sql: string): Rename | null {
  if (verbOf(sql) !== 'ALTER') return null;
  const tokens = tokensOf(sql);
  const [table, action, ...rest] = tokens.slice(keywordOf(tokens[3]) === '.' ? 4 : 2);
  if (table === undefined || keywordOf(action) !== 'RENAME') return null;
  return { table: table.text, column: rest.at(-3)?.text ?? null, to: rest.at(-1)?.text ?? '' };
}

/** Returns the names that a table and its column have after the renames. */
function namesOf(
  renames: readonly Rename[],
  table: string,
  column: string,
): { table: string; column: string } {
  const names = { table, column };
  for (const rename of renames) {
    if (
      !isSameName(rename.table, names.table) &&
      (rename.column === null || !isSameName(rename.table, table))
    )
      continue;
    if (rename.column === null) names.table = rename.to;
    else if (isSameName(rename.column, names.column)) names.column = rename.to;
  }
  return names;
}
