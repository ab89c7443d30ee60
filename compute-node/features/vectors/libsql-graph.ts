/**
 * Keeps libSQL's graph of a vector index out of a volume. Tidemark does not update the graph, so libSQL would
 * find outdated rows in an embedded replica or an export.
 *
 * A dump holds the graph as ordinary tables. Creating the index drops those that came before it, and the
 * statements for those that come after it are skipped.
 */
import type { SqlValue } from '../../engine/api.ts';
import { indexDefinitionOf } from '../../engine/sql/index-definition.ts';
import { quoted } from '../../engine/sql/names.ts';
import { rowStatementIn } from '../../engine/sql/row-statements.ts';
import { schemaStatementOf } from '../../engine/sql/schema-statement.ts';
import { definitionOf } from '../../engine/sql/table-definition.ts';
import { firstWords } from '../../engine/sql/words.ts';
import { createsVectorIndex } from './index-definition.ts';

type Query = (sql: string, args?: readonly SqlValue[]) => SqlValue[][];

const METADATA_TABLE = 'libsql_vector_meta_shadow';
const SUFFIX = '_shadow';
/** The columns of a graph's table. The rowid is declared if the indexed table has none. */
const GRAPH_COLUMNS = /^(?:rowid,)?(?:index_key\d*,)+data$/;
const MISSING_TABLE = /^no such table: (?:main\.)?(.*_shadow)$/s;

export function hasGraph(query: Query, index: string): boolean {
  if (hasGraphTable(query, index)) return true;
  return hasMetadata(query) && query(`SELECT 1 FROM ${METADATA_TABLE} WHERE name = ?1`, [index]).length > 0;
}

/** Drops the graph of a vector index, if there is one. A user's table of the same name stays. */
export function dropGraph(query: Query, index: string): void {
  if (hasGraphTable(query, index)) query(`DROP TABLE main.${quoted(index + SUFFIX)}`);
  if (!hasMetadata(query)) return;
  query(`DELETE FROM ${METADATA_TABLE} WHERE name = ?1`, [index]);
  if (query(`SELECT 1 FROM ${METADATA_TABLE} LIMIT 1`).length === 0) query(`DROP TABLE ${METADATA_TABLE}`);
}

/** A quick test that is true for every statement that creates a table of a graph. */
export function mayCreateGraphTable(sql: string): boolean {
  return sql.includes(SUFFIX);
}

/** Returns true if the statement creates a table of the graph of an existing vector index. */
export function createsGraphTable(query: Query, sql: string): boolean {
  const { name: table = '', query: source } = schemaStatementOf(sql) ?? {};
  if (firstWords(sql, 2).join(' ') !== 'CREATE TABLE' || source !== null || !isGraphName(query, table))
    return false;
  const hasColumn = (name: string): boolean =>
    definitionOf(sql).columns.some((column) => column.name === name);
  return table === METADATA_TABLE || (hasColumn('index_key') && hasColumn('data'));
}

/** Returns the table that SQLite's error reports as missing if it may be part of a graph, otherwise null. */
export function missingGraphTable(message: string): string | null {
  return MISSING_TABLE.exec(message)?.[1] ?? null;
}

/** Returns true if the statement fills or indexes `table` as a dump does, and the table was a graph's. */
export function fillsGraphTable(query: Query, sql: string, table: string): boolean {
  const opening = firstWords(sql, 2).join(' ');
  const isFilling =
    opening === 'INSERT INTO'
      ? rowStatementIn(sql)?.table === table
      : opening === 'CREATE INDEX' && indexDefinitionOf(sql)?.name === `${table}_idx`;
  return isFilling && isGraphName(query, table);
}

function hasGraphTable(query: Query, index: string): boolean {
  return GRAPH_COLUMNS.test(query("SELECT name FROM pragma_table_info(?1, 'main')", [index + SUFFIX]).join());
}

function hasMetadata(query: Query): boolean {
  return query('SELECT 1 FROM sqlite_schema WHERE name = ?1', [METADATA_TABLE]).length > 0;
}

function isGraphName(query: Query, table: string): boolean {
  if (!table.endsWith(SUFFIX)) return false;
  const indexes = query("SELECT sql FROM sqlite_schema WHERE type = 'index' AND ?1 IN (name || ?2, ?3)", [
    table,
    SUFFIX,
    METADATA_TABLE,
  ]);
  return indexes.some(([sql]) => createsVectorIndex(String(sql)));
}
