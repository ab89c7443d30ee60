/**
 * Finds the computed indexes of a file, and reads what SQLite's integrity check says about them. The SQLite that wrote
 * the file may print or parse numbers differently, and may have had other functions or collations under the same names.
 *
 * Invariant: an index is left out only if the file format alone defines its entries, or if only Tidemark writes them.
 */
import { SqlFailure } from '../../engine/api.ts';
import { indexDefinitionOf } from '../../engine/sql/index-definition.ts';
import { quoted } from '../../engine/sql/names.ts';
import type { PlainDatabase } from '../../engine/worker/sqlite/plain-database.ts';
import { createsVectorIndex } from '../vectors/index-definition.ts';

/** The defaults count because a row that is older than its column has no value for it, and SQLite parses the default instead. */
const COMPUTED = String.raw`
  SELECT l.name, t.name, i.name IS NULL, coalesce(i.sql, ''), t.sql
    FROM (SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND rootpage > 0 LIMIT -1) AS t,
         pragma_index_list(t.name) AS l, pragma_index_xinfo(l.name) AS x
    LEFT JOIN pragma_table_xinfo(t.name) AS c ON c.cid = x.cid
    LEFT JOIN sqlite_schema AS i ON i.name = l.name AND i.type = 'index'
   WHERE l.partial OR x.cid = -2 OR upper(x.coll) <> 'BINARY' OR c.hidden = 2 OR c.dflt_value REGEXP '\d[.eE]|\.\d|\d{16}'
   GROUP BY t.name, l.name`;
const OF_ENTRY =
  /^(?:(?:row \d+ (?:missing|values differ) from|non-unique entry in) index (.*)|index (.*) stores an imprecise .*)$/s;
const OF_SIZE = /^wrong # of entries in index (.*)$/s;

export interface ComputedIndex {
  readonly name: string;
  readonly table: string;
  /** True for the key of a WITHOUT ROWID table, which holds the rows themselves. */
  readonly isTable: boolean;
  /** Empty for the index of a constraint. */
  readonly sql: string;
  readonly tableSql: string;
}

export function computedIndexes(db: PlainDatabase): readonly ComputedIndex[] {
  return db
    .query(COMPUTED)
    .map(([name, table, isTable, sql, tableSql]) => ({
      name: String(name),
      table: String(table),
      isTable: isTable === 1n,
      sql: String(sql),
      tableSql: String(tableSql),
    }))
    .filter(({ sql }) => !createsVectorIndex(sql));
}

/** Returns the index that a line of the check names, if another way of computing it can explain the fault. */
export function differingIndex(fault: string, indexes: readonly ComputedIndex[]): ComputedIndex | undefined {
  const [, missing, imprecise] = OF_ENTRY.exec(fault) ?? [];
  const [, miscounted] = OF_SIZE.exec(fault) ?? [];
  // Only a condition can give an index another number of entries.
  if (miscounted !== undefined)
    return indexes.find(({ name, sql }) => name === miscounted && indexDefinitionOf(sql)?.where != null);
  return indexes.find(({ name }) => name === (missing ?? imprecise));
}

/** Returns true if a partial index has more entries than rows that meet its condition. SQLite 3.54 does not count them. */
export function hasSurplus(db: PlainDatabase, { name, table, sql }: ComputedIndex): boolean {
  const where = indexDefinitionOf(sql)?.where ?? null;
  if (where === null) return false;
  const rows = `SELECT count(*) FROM ${quoted(table)} NOT INDEXED WHERE ${where}`;
  try {
    return (
      db.query(`SELECT ncell > (${rows}) FROM temp.dbstat('main', 1) WHERE name = ?1`, [name])[0]?.[0] === 1n
    );
  } catch (error) {
    // The check fails on such a condition too.
    if (isAboutRows(error)) return false;
    throw error;
  }
}

/** Returns true if an expression has failed, or if two rows have the same entry in a UNIQUE index. */
export function isAboutRows(error: unknown): error is SqlFailure {
  return error instanceof SqlFailure && /^SQLITE_(?:ERROR|CONSTRAINT|TOOBIG)$/.test(error.error.code);
}
