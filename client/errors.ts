/**
 * Errors as `@libsql/client` has them: SQLite's base names, or codes of Tidemark, in `code`; the same words
 * in the message.
 */

export class LibsqlError extends Error {
  /** `SQLITE_CONSTRAINT`, `NO_QUORUM` … */
  code: string;
  /** `SQLITE_CONSTRAINT_UNIQUE`, where it says more. */
  extendedCode?: string;
  /** SQLite's number: never known here. */
  rawCode?: number;

  constructor(message: string, code: string, extendedCode?: string, rawCode?: number, cause?: Error) {
    super(`${code}: ${message}`, { cause });
    this.name = 'LibsqlError';
    this.code = code;
    if (extendedCode !== undefined) this.extendedCode = extendedCode;
    if (rawCode !== undefined) this.rawCode = rawCode;
  }
}

export class LibsqlBatchError extends LibsqlError {
  /** Of the statement that failed, from 0. */
  statementIndex: number;

  constructor(
    message: string,
    statementIndex: number,
    code: string,
    extendedCode?: string,
    rawCode?: number,
    cause?: Error,
  ) {
    super(message, code, extendedCode, rawCode, cause);
    this.name = 'LibsqlBatchError';
    this.statementIndex = statementIndex;
  }
}
