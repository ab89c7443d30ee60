/** Makes `BEGIN CONCURRENT`, which SQLite cannot parse, acceptable to SQLite. */
import { firstWords } from '../../engine/sql/words.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import type { HookedHandle, Prepared, RefusedStatement } from '../../engine/worker/handle/hooks.ts';

const SYNTAX_ERROR = /^near "CONCURRENT": syntax error$/i;
/** This is as long as CONCURRENT, so the offsets in the text stay valid. */
const REPLACEMENT = 'IMMEDIATE ';

export function prepareBeginConcurrent(
  { at, prepareAgain }: RefusedStatement,
  handle: HookedHandle,
): Prepared | null {
  if (!replaceConcurrentKeyword(handle.library, handle.database, at)) return null;
  const prepared = prepareAgain();
  if (prepared.statement !== null) prepared.statement.isConcurrentBegin = true;
  return prepared;
}

/**
 * Call it after SQLite has failed to prepare the text at `at`. If the text starts with BEGIN CONCURRENT, this
 * changes it in place to BEGIN IMMEDIATE and returns true.
 */
function replaceConcurrentKeyword(lib: SqliteLibrary, database: Pointer, at: Pointer): boolean {
  const offset = lib.c.sqlite3_error_offset(database);
  if (offset < 0 || !SYNTAX_ERROR.test(lib.string(lib.c.sqlite3_errmsg(database)) ?? '')) return false;
  if (firstWords(lib.text(at, offset + REPLACEMENT.length), 2).join(' ') !== 'BEGIN CONCURRENT') return false;
  lib.heap.write(REPLACEMENT, at + offset, 'latin1');
  return true;
}
