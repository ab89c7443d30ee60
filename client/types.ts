/// <reference lib="esnext.disposable" preserve="true" />
/**
 * The interface of the in-process client. It is that of `@libsql/client` 0.18, so that either client can
 * stand in for the other in code that uses that interface, plus a few methods that only an in-process client
 * can offer. The types are declared here so that users need no other package for them.
 */

/** How SQLite integers are returned. `number` throws a RangeError for those it cannot hold exactly. */
export type IntMode = 'number' | 'bigint' | 'string';

export type Value = null | string | number | bigint | ArrayBuffer;
/** A `number` is bound as REAL, a `bigint` as INTEGER, a `boolean` as 1 or 0, a `Date` as milliseconds. */
export type InValue = Value | boolean | Uint8Array | Date;
export type InArgs = InValue[] | Record<string, InValue>;
export type InStatement = { sql: string; args?: InArgs } | string;

/**
 * The kind of transaction. `write` uses BEGIN IMMEDIATE, and `read` is read-only. `deferred` becomes a write
 * transaction at its first write, unless another transaction has changed what it has read. `concurrent`,
 * which `@libsql/client` lacks, writes without the writer lock and may conflict at its commit.
 */
export type TransactionMode = 'write' | 'read' | 'deferred' | 'concurrent';

/** A row, accessible by index and by column name. `length` and the indexes are not enumerable. */
export interface Row {
  length: number;
  [index: number]: Value;
  [name: string]: Value;
}

export interface ResultSet {
  columns: string[];
  /** The declared type of each column, or '' for an expression. */
  columnTypes: string[];
  rows: Row[];
  rowsAffected: number;
  lastInsertRowid: bigint | undefined;
  toJSON(): unknown;
}

export interface Transaction {
  execute(stmt: InStatement): Promise<ResultSet>;
  /** Runs statements in order. A failed statement ends the batch but not the transaction. */
  batch(stmts: InStatement[]): Promise<ResultSet[]>;
  executeMultiple(sql: string): Promise<void>;
  rollback(): Promise<void>;
  commit(): Promise<void>;
  /** Rolls back what was not committed. */
  close(): void;
  readonly closed: boolean;
}

export interface VolumeOptions {
  readonly intMode?: IntMode;
  /**
   * The read consistency level. `strong` is linearizable, `session` shows at least what this client has
   * already seen, and `snapshot` shows any durable state.
   */
  readonly consistency?: 'strong' | 'session' | 'snapshot';
}

export interface NewVolumeOptions {
  readonly foreignKeys?: boolean;
}

export interface Client {
  /** Runs one statement on its own connection. */
  execute(stmt: InStatement): Promise<ResultSet>;
  execute(sql: string, args?: InArgs): Promise<ResultSet>;
  /** Runs the statements in one transaction, which commits all of them or none. */
  batch(stmts: (InStatement | [string, InArgs?])[], mode?: TransactionMode): Promise<ResultSet[]>;
  /** Runs the statements as `batch` does, with foreign keys turned off. */
  migrate(stmts: InStatement[]): Promise<ResultSet[]>;
  transaction(mode?: TransactionMode): Promise<Transaction>;
  /** Runs a script until a statement fails. It returns no results. */
  executeMultiple(sql: string): Promise<void>;
  /** Resolves immediately, because there is no local replica to synchronize. */
  sync(): Promise<undefined>;
  /** Ends the calls in progress. Resolves when the compute node has released its volumes. */
  close(): Promise<void>;
  /** Closes the client if it is open, and opens it again. */
  reconnect(): void;
  readonly closed: boolean;
  readonly protocol: string;
  /**
   * Returns a client for another volume or a point in time (`main@-15m`) on the same compute node. It
   * inherits this client's settings. Closing it does not close this client.
   */
  volume(name: string, options?: VolumeOptions): Client;
  /** Creates an empty volume. It enforces foreign keys unless `foreignKeys` is false. */
  createVolume(name: string, options?: NewVolumeOptions): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
}
