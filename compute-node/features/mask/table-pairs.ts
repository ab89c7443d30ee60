/**
 * Pairs the tables, columns and rows from before a mask with those after it, and reads their cells side by side.
 * All values of a table, column or row without a pair count as removed.
 */
import { MIB } from '../../../src/base/limits.ts';
import { SqlFailure, type SqlValue } from '../../engine/api.ts';
import { foldName, isInternalName, isSameName, quoted } from '../../engine/sql/names.ts';
import { isVirtual, shadowOwners, virtualTableOf } from '../../engine/sql/virtual-table-definition.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';

/** The name under which the database from before the mask is attached. */
export const UNMASKED = 'unmasked';
/** A longer value is cut, because the search makes several copies of it. */
export const MAX_CELL_BYTES = 16 * MIB;
/** Keeps a query within SQLite's limits on result columns and on the depth of an expression. */
const COLUMNS_PER_QUERY = 400;
const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];
const VIRTUAL_GENERATED = 2n;

export interface PairedColumn {
  readonly name: string;
  readonly isPrimaryKey: boolean;
  /** The collation in the primary key's index, which a join must use to find rows there. */
  readonly keyCollation: string;
  readonly isForeignKey: boolean;
  readonly isGenerated: boolean;
  /** The same column on the other side of the mask. */
  twin: PairedColumn | null;
  /** True once `readCells` has cut a value. */
  hasCutValues: boolean;
}

export interface PairedTable {
  readonly name: string;
  readonly sqlName: string;
  readonly columns: readonly PairedColumn[];
  readonly rowid: string | null;
  twin: PairedTable | null;
}

export interface PairedCell {
  readonly column: PairedColumn;
  readonly value: SqlValue;
  readonly hasTwinRow: boolean;
  readonly isChanged: boolean;
  /** The value on the other side of the mask, if the cell has changed. */
  readonly other: SqlValue;
}

/** Follows the names of tables and columns through `ALTER TABLE`, by comparing the schema before and after it. */
export class Renames {
  readonly #steps: { readonly from: readonly string[]; readonly to: readonly string[] }[] = [];

  during(db: PlainDatabase, alter: () => void): void {
    const names = (): string[][] =>
      db
        .query(`SELECT s.name, c.name FROM main.sqlite_schema AS s
          LEFT JOIN pragma_table_xinfo(iif(s.rootpage, s.name, ''), 'main') AS c
          WHERE s.type = 'table' ORDER BY s.rowid, c.cid`)
        .map((row) => row.map(String));
    const before = names();
    alter();
    const after = names();
    if (before.length !== after.length) return;
    for (const [at, from] of before.entries()) {
      const to = after[at] as string[];
      if (from[0] !== to[0] || from[1] !== to[1]) this.#steps.push({ from, to });
    }
  }

  lastNames(firstTable: string, firstColumn = ''): Readonly<Record<'table' | 'column', string>> {
    let [table, column] = [firstTable, firstColumn];
    for (const { from, to } of this.#steps) {
      if (from[0] !== table) continue;
      table = to[0] as string;
      if (from[1] === column) column = to[1] as string;
    }
    return { table, column };
  }
}

/** Runs `work` without the planner's statistics. Outdated ones can make a join scan a table once for each row. */
export function withoutStatistics<T>(db: PlainDatabase, work: () => T): T {
  db.execute('BEGIN');
  for (const schema of ['main', UNMASKED]) db.execute(`DROP TABLE IF EXISTS ${schema}.sqlite_stat1`);
  db.execute('PRAGMA writable_schema=RESET');
  const result = work();
  db.execute('ROLLBACK');
  return result;
}

/** A name that still exists counts before a rename, because a rebuild renames the old table out of the way. */
export function pairTables(
  db: PlainDatabase,
  renames: Renames,
): Readonly<Record<'before' | 'after', readonly PairedTable[]>> {
  const [before, after] = [tablesOf(db, UNMASKED), tablesOf(db, 'main')];
  pair(before, after, (name) => renames.lastNames(name).table);
  for (const table of before)
    pair(table.columns, table.twin?.columns ?? [], (name) => renames.lastNames(table.name, name).column);
  return { before, after };
}

function pair<T extends { readonly name: string; twin: T | null }>(
  before: readonly T[],
  after: readonly T[],
  renamed: (name: string) => string,
): void {
  const byName = new Map(after.map((one) => [foldName(one.name), one]));
  for (const nameOf of [(name: string): string => name, renamed]) {
    for (const one of before.filter(({ twin }) => twin === null)) {
      const twin = byName.get(foldName(nameOf(one.name)));
      if (twin?.twin === null) [one.twin, twin.twin] = [twin, one];
    }
  }
}

/** Returns the tables that store values. What SQLite derives from them is rebuilt or removed (derived-data.ts). */
function tablesOf(db: PlainDatabase, schema: string): readonly PairedTable[] {
  const entries = db
    .query(`SELECT name, sql FROM ${schema}.sqlite_schema WHERE type = 'table'`)
    .map(([name, sql]) => ({ name: String(name), sql: String(sql) }));
  const ownerOf = shadowOwners(entries);
  return entries
    .filter(({ name, sql }) => {
      if (isInternalName(name)) return schema === 'main' && name === 'sqlite_sequence';
      if (!isVirtual({ sql })) return ownerOf(name) === null;
      const { module, options, shadowSuffixes } = virtualTableOf(sql);
      return module === 'fts5' ? options.content === undefined : shadowSuffixes.length > 0;
    })
    .map(({ name }) => tableOf(db, schema, name));
}

function tableOf(db: PlainDatabase, schema: string, name: string): PairedTable {
  const sqlName = `${schema}.${quoted(name)}`;
  const declared = db.query(
    `SELECT name, hidden, pk, name IN (SELECT "from" FROM pragma_foreign_key_list(?1, ?2))
      FROM pragma_table_xinfo(?1, ?2) WHERE hidden <> 1`,
    [name, schema],
  );
  const keyCollations = db.query(
    `SELECT c.name, c.coll FROM pragma_index_list(?1, ?2) AS i, pragma_index_xinfo(i.name, ?2) AS c
      WHERE i.origin = 'pk' AND c.key`,
    [name, schema],
  );
  const canSelect = (what: string, limit: number): boolean =>
    failureOf(() => db.query(`SELECT ${what} FROM ${sqlName} LIMIT ${limit}`)) === null;
  const columns = declared
    .filter(
      ([column, hidden]) => hidden !== VIRTUAL_GENERATED || canSelect(`count(${quoted(String(column))})`, 1),
    )
    .filter(([column]) => !isInternalName(name) || column === 'seq')
    .map(([column, hidden, key, refers]) => ({
      name: String(column),
      isPrimaryKey: key !== 0n || isInternalName(name),
      keyCollation: String(keyCollations.find(([keyed]) => keyed === column)?.[1] ?? 'BINARY'),
      isForeignKey: refers === 1n,
      isGenerated: hidden !== 0n,
      twin: null,
      hasCutValues: false,
    }));
  const rowid = ROWID_NAMES.find((alias) => !declared.some(([column]) => isSameName(String(column), alias)));
  return {
    name,
    sqlName,
    columns,
    rowid: rowid !== undefined && canSelect(rowid, 0) ? rowid : null,
    twin: null,
  };
}

/** Returns SQLite's message if it cannot run a query of `work`, as for lack of a function or a collation. */
export function failureOf(work: () => void): string | null {
  try {
    work();
    return null;
  } catch (error) {
    if (error instanceof SqlFailure && error.error.code === 'SQLITE_ERROR') return error.message;
    throw error;
  }
}

/** Returns the columns of the primary key, if the table has the same one on both sides. */
export function sharedKey(table: PairedTable): readonly PairedColumn[] {
  const key = table.columns.filter(({ isPrimaryKey }) => isPrimaryKey);
  const twinKey = table.twin?.columns.filter(({ isPrimaryKey }) => isPrimaryKey);
  return key.length === twinKey?.length && key.every(({ twin }) => twin?.isPrimaryKey) ? key : [];
}

/** Returns the condition that pairs the rows `a` of the table with the rows `b` of its twin, or null. */
function rowPairing(db: PlainDatabase, table: PairedTable): string | null {
  const { twin, rowid, sqlName } = table;
  if (twin === null) return null;
  const byKey = sharedKey(table).map(
    (key) =>
      `b.${quoted(key.twin?.name ?? '')} = +a.${quoted(key.name)} COLLATE ${quoted(key.twin?.keyCollation ?? '')}`,
  );
  const byRowid = rowid === null || twin.rowid === null ? '' : `b.${twin.rowid} = +a.${rowid}`;
  const isUsable = (on: string): boolean =>
    on !== '' &&
    failureOf(() => db.query(`SELECT 1 FROM ${sqlName} AS a JOIN ${twin.sqlName} AS b ON ${on} LIMIT 0`)) ===
      null;
  return [byKey.join(' AND '), byRowid].find(isUsable) ?? null;
}

function cut(column: string): string {
  return `iif(octet_length(${column}) > ${MAX_CELL_BYTES}, substr(CAST(${column} AS BLOB), 1, ${MAX_CELL_BYTES + 1}), ${column})`;
}

/** Visits the cells that are not NULL, or only those that differ on the other side of the mask. */
export function readCells(
  db: PlainDatabase,
  table: PairedTable,
  which: 'all' | 'changed',
  visit: (cell: PairedCell) => void,
  wanted = table.columns,
): void {
  const on = rowPairing(db, table);
  const from = `${table.sqlName} AS a NOT INDEXED${on === null ? '' : ` LEFT JOIN ${table.twin?.sqlName} AS b ON ${on}`}`;
  for (let first = 0; first < wanted.length; first += COLUMNS_PER_QUERY) {
    const columns = wanted.slice(first, first + COLUMNS_PER_QUERY);
    const terms = columns.map(({ name, twin }) => {
      const [own, other] = [
        `a.${quoted(name)}`,
        on === null || twin === null ? 'NULL' : `b.${quoted(twin.name)}`,
      ];
      const differs = `+${own} COLLATE BINARY IS NOT +${other}`;
      const value = which === 'all' ? cut(own) : `iif(${differs}, ${cut(own)}, NULL)`;
      return { differs, results: `${value}, iif(${differs}, coalesce(${cut(other)}, ''), NULL)` };
    });
    const where = which === 'all' ? '1' : terms.map(({ differs }) => differs).join(' OR ');
    const results = terms.map((term) => term.results).join(', ');
    for (const row of db.rows(`SELECT ${results}, ${on ?? 'NULL'} FROM ${from} WHERE ${where}`)) {
      const hasTwinRow = row.at(-1) !== null;
      columns.forEach((column, at) => {
        const value = row[2 * at] ?? null;
        const other = row[2 * at + 1] ?? null;
        column.hasCutValues ||= value instanceof Uint8Array && value.length > MAX_CELL_BYTES;
        if (value !== null) visit({ column, value, hasTwinRow, isChanged: other !== null, other });
      });
    }
  }
}
