/**
 * Observes the statements that SQLite and its virtual tables run on behalf of a client's statement, whose own text does
 * not show them. Call these functions from within that statement's step.
 */
import type { Pointer } from '../sqlite/sqlite-library.ts';
import type { SqlHandle } from './sql-handle.ts';

/**
 * SQLite calls a query read-only although a virtual table may write for it: a full-text index writes its pending terms
 * before `fts5vocab` reads them. `changesBefore` is the handle's `totalChanges` as the query began.
 */
export function mayHaveWritten(handle: SqlHandle, changesBefore: bigint): boolean {
  if (!handle.hasWriteTransaction) return false;
  // A virtual table's read counts too. It may be the start of a write, whose failure the table would remember.
  return handle.totalChanges !== changesBefore || runningStatements(handle).length > 1;
}

/** SQLite ignores a failure to read the statistics as it loads the schema, and plans all later queries without them. */
export function isLoadingSchema(handle: SqlHandle): boolean {
  const { c } = handle.library;
  // SQLite keeps no text for the queries that load the schema. A blob has none either, but it also has no columns.
  return runningStatements(handle).some((at) => c.sqlite3_sql(at) === 0 && c.sqlite3_column_count(at) > 0);
}

/** Open blobs count as statements. */
function runningStatements({ library: { c }, database }: SqlHandle): Pointer[] {
  const running: Pointer[] = [];
  for (let at = c.sqlite3_next_stmt(database, 0); at !== 0; at = c.sqlite3_next_stmt(database, at))
    if (c.sqlite3_stmt_busy(at) !== 0) running.push(at);
  return running;
}
