/**
 * Decides which rowids a dump writes. Loading a dump numbers the rows of a table without an INTEGER PRIMARY
 * KEY from 1, so whatever has stored their rowids would refer to other rows afterwards.
 */
import { foldName } from '../../engine/sql/names.ts';
import { textsOf } from '../../engine/sql/syntax.ts';
import { quoteName } from '../../sql-client/literals.ts';
import { type DumpSource, query } from '../../sql-client/sql-client.ts';

const ROWID_NAMES = ['rowid', '_rowid_', 'oid'];

/**
 * Returns true if the schema has a virtual table, or a trigger or view that names a rowid. An application can
 * fill a full-text index or an R-tree with the rowids of any table, so the answer holds for all tables.
 */
export async function mayReferToRowids(source: DumpSource): Promise<boolean> {
  const objects = await query(
    source,
    "SELECT type, sql FROM sqlite_schema WHERE type IN ('trigger', 'view') OR (type = 'table' AND rootpage = 0)",
  );
  const namesRowid = (sql: string): boolean =>
    textsOf(sql).some((text) => [...ROWID_NAMES, 'last_insert_rowid'].includes(foldName(text)));
  return objects.some(([type, sql]) => type === 'table' || namesRowid(String(sql)));
}

/** Returns a name for the rowid, or null if the table has none, is internal, or hides all three names. */
export async function rowidName(source: DumpSource, table: string): Promise<string | null> {
  if (table.startsWith('sqlite_')) return null;
  const columns = await query(
    source,
    `SELECT lower(c.name) FROM pragma_table_list(?1) AS l JOIN pragma_table_xinfo(?1) AS c
     WHERE l.schema = 'main' AND NOT l.wr`,
    [table],
  );
  if (columns.length === 0) return null;
  return ROWID_NAMES.find((name) => !columns.some(([taken]) => taken === name)) ?? null;
}

/** Returns true if the table's rows would get other rowids when they are inserted in order without them. */
export async function wouldRenumber(source: DumpSource, table: string, rowid: string): Promise<boolean> {
  // An INTEGER PRIMARY KEY is the only primary key without an index.
  const [answer] = await query(
    source,
    `SELECT CASE WHEN EXISTS (SELECT 1 FROM pragma_table_xinfo(?1) WHERE pk)
                  AND NOT EXISTS (SELECT 1 FROM pragma_index_list(?1) WHERE origin = 'pk') THEN 0
       ELSE (SELECT min(${rowid}) <> 1 OR max(${rowid}) <> count(*) FROM ${quoteName(table)}) END`,
    [table],
  );
  return answer?.[0] === 1n;
}
