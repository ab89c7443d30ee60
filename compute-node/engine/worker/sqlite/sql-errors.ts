/** Builds the SQL engine's own errors in the same form as SQLite's. */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { type SqlError, SqlFailure } from '../../api.ts';
import type { SqliteLibrary } from './sqlite-library.ts';

/**
 * The error codes that SQLite does not have. The first three match libSQL's server, so its clients know them.
 * If storage is the cause, a statement fails with an ErrorCode instead (NO_QUORUM, GONE, …).
 */
export type EngineSqlCode =
  | 'SQL_NO_STATEMENT'
  | 'SQL_MANY_STATEMENTS'
  | 'ARGS_INVALID'
  /** The transaction was open for too long and was rolled back. */
  | 'TRANSACTION_TIMEOUT'
  /** The transaction was rolled back because one of its statements failed. */
  | 'TRANSACTION_LOST'
  /** A model's endpoint failed, was too slow, or returned an unusable response. */
  | 'MODEL_FAILED'
  /** A result contains text that is not UTF-8, so it cannot be sent to a client unchanged. */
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

/**
 * An internal signal that the statement must restart: a read in a reader thread, or a statement of a
 * concurrent transaction under the writer lock. Clients never see it.
 */
export const TIME_SLICE_EXCEEDED = failure('SQLITE_INTERRUPT', 'the read exceeded its time slice');

/** An internal signal that the statement must run again once a page has arrived. Clients never see it. */
export const PAGE_WANTED = failure('SQLITE_INTERRUPT', 'the statement needs a page from storage');

export const CODE_ERROR = 1;
export const CODE_NO_MEMORY = 7;
export const CODE_IO = 10;

/** Returns a SQLITE_NOMEM error that names the limit that was reached. */
export function noMemory(lib: SqliteLibrary): SqlFailure {
  const { message, nextStep = '' } = lib.outOfMemory();
  return failure('SQLITE_NOMEM', message, { nextStep });
}

/** Converts an error into one that can be reported to the client. Anything else is a bug and is rethrown. */
export function asSqlFailure(thrown: unknown): SqlFailure {
  if (thrown instanceof SqlFailure) return thrown;
  if (isTidemarkError(thrown)) {
    const { code, message, nextStep } = thrown;
    return failure(code, message, nextStep === undefined ? {} : { nextStep });
  }
  throw thrown;
}

declare const WebAssembly: { readonly RuntimeError: ErrorConstructor };

/** A callback must not turn a trap into a statement's error, because other volumes would go on with a damaged heap. */
export function rethrowTrap(thrown: unknown): void {
  if (thrown instanceof WebAssembly.RuntimeError) throw thrown;
}

export function isOutOfMemory(error: unknown): boolean {
  return error instanceof SqlFailure
    ? error.error.code === 'SQLITE_NOMEM'
    : isTidemarkError(error, 'OVERLOADED');
}
