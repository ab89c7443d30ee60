/** The SQL engine's own errors, in the form of SQLite's. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type SqlError, SqlFailure } from '../api.ts';
import type { SqliteLibrary } from './sqlite-library.ts';

/**
 * Codes beside SQLite's: libSQL's server names the first three so, and its clients know them. A statement
 * also fails with an ErrorCode (NO_QUORUM, GONE, …) when storage is the reason.
 */
export type EngineSqlCode =
  | 'SQL_NO_STATEMENT'
  | 'SQL_MANY_STATEMENTS'
  | 'ARGS_INVALID'
  /** The transaction was open for too long and was rolled back. */
  | 'TRANSACTION_TIMEOUT'
  /** It was rolled back with a statement that failed. */
  | 'TRANSACTION_LOST'
  /** A result has text in it that no client could be given as it is. */
  | 'NOT_UTF8';

export function failure(
  code: EngineSqlCode | (string & {}),
  message: string,
  more: { readonly extendedCode?: string; readonly offset?: number; readonly nextStep?: string } = {},
): SqlFailure {
  const error: SqlError = {
    code,
    extendedCode: more.extendedCode ?? null,
    message,
    offset: more.offset ?? null,
    nextStep: more.nextStep,
  };
  return new SqlFailure(error);
}

export const CODE_NO_MEMORY = 7;

/** SQLITE_NOMEM, with the limit that was reached. */
export function noMemory(lib: SqliteLibrary): SqlFailure {
  const { message, nextStep = '' } = lib.outOfMemory();
  return failure('SQLITE_NOMEM', message, { nextStep });
}

/** What a program may report to its client; a bug is thrown on. */
export function asSqlFailure(thrown: unknown): SqlFailure {
  if (thrown instanceof SqlFailure) return thrown;
  if (isTidemarkError(thrown)) {
    const { code, message, nextStep } = thrown;
    return failure(code, message, nextStep === undefined ? {} : { nextStep });
  }
  throw thrown;
}
