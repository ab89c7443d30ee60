/**
 * What the shell and the dump need of a connection to a volume. Behind it is the Hrana client, a stream of the
 * server, or plain SQLite in tests.
 */
import type { ProgramEvent, SqlError, SqlValue } from '../engine/api.ts';

export interface SqlStatement {
  readonly sql: string;
  readonly args?: readonly SqlValue[];
}

export type OnEvent = (event: ProgramEvent) => void | Promise<void>;

export interface SqlRunOptions {
  /** An interrupt waits for the end of it: it is short, and whether it was done must be known. */
  readonly mustEnd?: boolean;
}

export interface SqlClient {
  /**
   * Runs the statements in order on one stream until one fails; those behind it are reported skipped. Each
   * event is awaited before more rows are fetched. Rejects only when the connection itself failed or
   * `interrupt` ended it.
   */
  run(statements: readonly SqlStatement[], onEvent: OnEvent, options?: SqlRunOptions): Promise<void>;
  /** False inside an open transaction, as of the last run. */
  readonly isAutocommit: boolean;
  /** Stops what is running. True when an open transaction was lost with it. */
  interrupt(): boolean;
  close(): void;
}

/** All that reading needs of a client. */
export type DumpSource = Pick<SqlClient, 'run'>;

/** A statement failed; for callers that run one statement for its rows. */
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

/** Runs one statement and collects its rows: for small results of our own queries. */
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

/** Runs one statement and hands its rows on as they come. */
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
