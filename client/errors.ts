/**
 * An error in the form that `@libsql/client` uses. `code` is SQLite's primary result code or a Tidemark error
 * code, and the message begins with it.
 */

export class LibsqlError extends Error {
  /** The error code, such as `SQLITE_CONSTRAINT` or `NO_QUORUM`. */
  code: string;
  /** SQLite's extended code if it is more specific, such as `SQLITE_CONSTRAINT_UNIQUE`. */
  extendedCode?: string;
  /** SQLite's numeric code, which this client never sets. */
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
  /** The 0-based index of the statement that failed. */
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
