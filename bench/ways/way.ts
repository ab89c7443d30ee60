/** One interface for all ways of connecting to a volume, so that each workload is written only once. */

export type Arg = string | number | null;

/** A row with all values as text, which every implementation can provide. */
export type Row = readonly (string | null)[];

export interface SqlStatement {
  readonly sql: string;
  readonly args: readonly Arg[];
}

/** A `read` transaction takes no locks that block others. */
export type Mode = 'read' | 'write';

export function beginSql(mode: Mode): string {
  return mode === 'write' ? 'BEGIN IMMEDIATE' : 'BEGIN TRANSACTION READONLY';
}

/** Runs one statement at a time. */
export interface SqlRunner {
  /** Resolves to the number of rows returned. */
  run(sql: string, args: readonly Arg[]): Promise<number>;
  /** Resolves to the rows themselves. This costs the client more than `run`. */
  query(sql: string, args: readonly Arg[]): Promise<readonly Row[]>;
}

/** One client, with one request at a time. A single statement runs in its own transaction. */
export interface SqlClient extends SqlRunner {
  /** Runs the statements in one transaction, sent as one request. */
  batch(statements: readonly SqlStatement[], mode: Mode): Promise<void>;
  /** Runs an interactive transaction. It commits if `work` resolves, and rolls back if `work` rejects. */
  transaction(work: (inside: SqlRunner) => Promise<void>, mode: Mode): Promise<void>;
  close(): Promise<void> | void;
}

export interface SqlWay {
  readonly name: string;
  connect(): Promise<SqlClient>;
  /** Releases what the clients share. */
  close(): Promise<void>;
}
