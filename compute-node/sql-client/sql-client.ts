/**
 * Defines the connection that the shell and the dump use. It is implemented by the Hrana client, by a server
 * stream, and by plain SQLite in tests.
 */
import type { BatchEvent, SqlError, SqlValue } from '../engine/api.ts';

export interface SqlStatement {
  readonly sql: string;
  readonly args?: readonly SqlValue[];
}

export type OnEvent = (event: BatchEvent) => void | Promise<void>;

export interface SqlRunOptions {
  /** If true, an interrupt waits for the run to end. It is for short runs whose outcome must be known. */
  readonly mustEnd?: boolean;
  /** If true, all results fit in one response, which saves the round trips of a cursor. */
  readonly isSmall?: boolean;
}

export interface SqlClient {
  /**
   * Runs the statements in order on one stream until one fails, and reports the rest as skipped. Each event
   * is awaited before more rows are fetched. Rejects only if the connection failed or `interrupt` ended the
   * run.
   */
  run(statements: readonly SqlStatement[], onEvent: OnEvent, options?: SqlRunOptions): Promise<void>;
  /** False inside an open transaction, as of the last run. */
  readonly isAutocommit: boolean;
  /** Stops the current run. Returns true if that lost an open transaction. */
  interrupt(): boolean;
  close(): void;
}

/** The part of a client that a dump needs. */
export type DumpSource = Pick<SqlClient, 'run'>;

/** The error that `query` and `queryEach` throw when their statement fails. */
export class StatementError extends Error {
  override readonly name = 'StatementError';
  readonly error: SqlError;
  readonly sql: string;
  constructor(error: SqlError, sql: string) {
    super(error.message);
    this.error = error;
    this.sql = sql;
  }
}

/** Runs one statement and returns all its rows. It is meant for internal queries with small results. */
export async function query(
  client: DumpSource,
  sql: string,
  args: readonly SqlValue[] = [],
): Promise<readonly (readonly SqlValue[])[]> {
  const collected: (readonly SqlValue[])[] = [];
  await queryEach(client, sql, args, (rows) => {
    collected.push(...rows);
  });
  return collected;
}

/** Runs one statement and passes its rows to `onRows` as they arrive. */
export async function queryEach(
  client: DumpSource,
  sql: string,
  args: readonly SqlValue[],
  onRows: (rows: readonly (readonly SqlValue[])[]) => void | Promise<void>,
): Promise<void> {
  let failure: StatementError | null = null;
  await client.run([{ sql, args }], (event) => {
    if (event.kind === 'rows') return onRows(event.rows);
    if (event.kind === 'step-error') failure = new StatementError(event.error, sql);
  });
  if (failure !== null) throw failure;
}
