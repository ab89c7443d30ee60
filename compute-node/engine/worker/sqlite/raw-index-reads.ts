/**
 * Decides for SQLite's authorizer whether a read of a column shows the bytes of a raw index (sql/raw-indexes.ts). FTS5
 * and R-trees prepare statements on their shadow tables too, which the authorizer's arguments do not tell from a client's.
 */
import { foldName } from '../../sql/names.ts';
import { rawColumnOf, SAMPLE_TABLES } from '../../sql/raw-indexes.ts';
import { compiledStatementOf } from './private-structs.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** The arguments of the action READ. `through` names the view or trigger that reads, and is 0 if there is none. */
export interface ColumnRead {
  readonly table: Pointer;
  readonly column: Pointer;
  readonly schema: Pointer;
  readonly through: Pointer;
}

/** A read is `direct` if the statement's own text makes it, and `stored` if a definition in the schema does. */
export type RawRead = 'direct' | 'stored';

const COLUMNS = ['block', 'term', 'data', 'sample'];
/** How the modules' own statements begin. They return none of the bytes to their caller. */
const OF_MODULE = /^SELECT (?:pgno FROM '|segid, term, \(pgno>>1\)|data FROM ')/;
/** An R-tree runs this as it connects, with the flags that a client's statement has. */
const NODE_SIZE = /^SELECT length\(data\) FROM '(?:[^']|'')*'\.'(?:[^']|'')*' WHERE nodeno = 1$/;
/** How FTS5 reads its external content, which may be any table. */
const OF_CONTENT = /^SELECT T\./;

/** Returns null for any other read. */
export function rawReadOf(lib: SqliteLibrary, database: Pointer, read: ColumnRead): RawRead | null {
  const column = COLUMNS.find((name) => read.column !== 0 && lib.isText(read.column, name));
  if (column === undefined || read.schema === 0 || !lib.isText(read.schema, 'main')) return null;
  if (!isRaw(lib, database, read, column)) return null;
  const { sql, isOfEngine } = compiledStatementOf(lib, database);
  if (read.through !== 0 || OF_CONTENT.test(sql)) return 'stored';
  return NODE_SIZE.test(sql) || (!isOfEngine && OF_MODULE.test(sql)) ? null : 'direct';
}

/** An authorizer may run no query, so the other shadow tables, which no client can change, identify one. */
function isRaw(lib: SqliteLibrary, database: Pointer, read: ColumnRead, column: string): boolean {
  const table = lib.string(read.table) ?? '';
  if (SAMPLE_TABLES.includes(foldName(table))) return true;
  if (rawColumnOf(table) !== column) return false;
  const has = (suffix: string, name: string): boolean => {
    // The client's text may lie in the scratch memory.
    const [tableAt, nameAt] = [lib.ownedString(table.replace(/[^_]*$/, suffix)), lib.ownedString(name)];
    const code = lib.c.sqlite3_table_column_metadata(database, read.schema, tableAt, nameAt, 0, 0, 0, 0, 0);
    lib.c.sqlite3_free(tableAt);
    lib.c.sqlite3_free(nameAt);
    return code === 0;
  };
  return column === 'data'
    ? has('node', 'nodeno') && has('parent', 'parentnode')
    : has('idx', 'segid') && has('config', 'k');
}
