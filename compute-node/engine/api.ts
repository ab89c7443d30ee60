/**
 * The SQL engine as the session layer sees it: connections that run programs of statements. SQLite runs in a
 * worker thread behind this; the protocol (Hrana or another) is in front of the session layer. Nothing here
 * knows either.
 */
import type { ScratchKey } from '../../src/adapters/encryption/scratch-file.ts';
import type { Role } from '../../src/access/roles.ts';
import type { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { RunningPrograms } from './running-programs.ts';
import type { ThreadUse } from './statement-use.ts';

/** bigint: INTEGER, number: REAL, string: TEXT, Uint8Array: BLOB. */
export type SqlValue = null | bigint | number | string | Uint8Array;

export interface Statement {
  readonly sql: string;
  /** Positional arguments, 1-based parameters in order. */
  readonly args: readonly SqlValue[];
  /** Named arguments; a name may carry its prefix (:, @, $) or not. */
  readonly namedArgs: readonly { readonly name: string; readonly value: SqlValue }[];
  readonly wantRows: boolean;
  /** Text in its arguments and rows may be any bytes (exact-text.ts). Absent: other text than UTF-8 is refused. */
  readonly hasExactText?: boolean;
}

/** Conditions over the outcomes of earlier steps of the same program (Hrana's batch conditions). */
export type Condition =
  | { readonly kind: 'ok'; readonly step: number }
  | { readonly kind: 'error'; readonly step: number }
  | { readonly kind: 'not'; readonly cond: Condition }
  | { readonly kind: 'and'; readonly conds: readonly Condition[] }
  | { readonly kind: 'or'; readonly conds: readonly Condition[] }
  | { readonly kind: 'is-autocommit' };

export interface Step {
  readonly statement: Statement;
  readonly condition: Condition | null;
}

export interface Column {
  readonly name: string;
  /** Declared type of the column it comes from, null for expressions. */
  readonly declaredType: string | null;
}

export interface SqlError {
  /** SQLite's base name, e.g. SQLITE_CONSTRAINT, or one of ours (ErrorCode) where SQLite has none. */
  readonly code: string;
  /** Extended name where it says more, e.g. SQLITE_CONSTRAINT_UNIQUE. */
  readonly extendedCode: string | null;
  readonly message: string;
  /** Byte offset of the offending token in the SQL (sqlite3_error_offset), null when unknown. */
  readonly offset: number | null;
  /** What the reader can do about it, where the error is one of ours. */
  readonly nextStep?: string | undefined;
}

/** The program's output, in order. `rows` chunks are bounded in bytes, so that a large result streams. */
export type ProgramEvent =
  | { readonly kind: 'step-begin'; readonly step: number; readonly columns: readonly Column[] }
  | { readonly kind: 'rows'; readonly rows: readonly (readonly SqlValue[])[] }
  | {
      readonly kind: 'step-end';
      readonly step: number;
      readonly affectedRows: number;
      readonly lastInsertRowid: bigint;
      readonly rowsRead: number;
      readonly rowsWritten: number;
      readonly durationMs: number;
      /** CPL of what the step has committed. Absent: it has committed nothing. */
      readonly commitLsn?: Lsn;
      /** Absent: it has taken nothing but time. */
      readonly use?: ThreadUse;
    }
  | {
      readonly kind: 'step-error';
      readonly step: number;
      readonly error: SqlError;
      /** Absent: SQLite did not come to run it. */
      readonly use?: ThreadUse;
    }
  | { readonly kind: 'step-skipped'; readonly step: number };

export type StepEnd = Extract<ProgramEvent, { kind: 'step-end' }>;

/** The end of a step that had nothing to do. */
export const NOTHING_DONE: StepEnd = {
  kind: 'step-end',
  step: 0,
  affectedRows: 0,
  lastInsertRowid: 0n,
  rowsRead: 0,
  rowsWritten: 0,
  durationMs: 0,
};

/**
 * What the released output depends on. Output is released only when all of it holds (the engine facade sees
 * to it).
 */
export interface ProgramResult {
  /** Highest CPL written or seen: VDL covers it by the time the result is given out. */
  readonly lsn: Lsn;
  readonly isAutocommit: boolean;
}

export interface RunOptions {
  /**
   * Gives out each chunk once it may be shown. May return a promise: the engine waits for it (backpressure
   * from the client).
   */
  readonly onEvent: (event: ProgramEvent) => void | Promise<void>;
  readonly signal?: AbortSignal;
  /** `strong`: linearizable. `session`: at least `minLsn`. `snapshot`: whatever is durable here. */
  readonly consistency: 'strong' | 'session' | 'snapshot';
  readonly minLsn?: Lsn;
  /** Eases `strong` at a follower: it may go by what it has asked the holder so long ago. */
  readonly maxStalenessMs?: number;
  /**
   * Called before the batch runs on a replacement for the client's SQLite connection. May throw to refuse
   * the batch.
   */
  readonly onReconnect?: () => void;
  /**
   * Discards all events so far, because the batch runs again elsewhere. Absent: events may have reached the
   * client, so a batch that has produced any is not retried.
   */
  readonly onRestart?: (() => void) | undefined;
}

export interface StatementDescription {
  readonly parameters: readonly { readonly name: string | null }[];
  readonly columns: readonly Column[];
  readonly isExplain: boolean;
  readonly isReadonly: boolean;
}

/**
 * One client's connection: own transaction state, temp tables, last_insert_rowid. Calls on one connection run
 * one after another.
 */
export interface EngineConnection {
  /**
   * Resolves after the last event was given out. Rejects only for what is not a step's error (DEPOSED,
   * OUTCOME_UNKNOWN, INTERRUPTED, closed).
   */
  run(steps: readonly Step[], options: RunOptions): Promise<ProgramResult>;
  /**
   * Runs a script of several statements, stopping at the first error (which it rejects with, as a
   * SqlFailure). Rows are discarded.
   */
  runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<ProgramResult>;
  describe(sql: string): Promise<StatementDescription>;
  /**
   * Last known: true outside a transaction. A transaction that was rolled back without the client asking, or
   * that ended with its engine, counts as open until the client ends it.
   */
  readonly isAutocommit: boolean;
  /** Its engine has ended: nothing can be run on it any more. */
  readonly hasEnded: boolean;
  /** Something of its user's would be missed on another connection: temporary tables, settings. */
  readonly hasState: boolean;
  /** True while an open transaction holds the volume's writer lock. */
  readonly holdsWriterLock: boolean;
  /** … and others want it, or wanted it since. */
  readonly holdsUpWriters: boolean;
  /** Outside of a transaction: another user has it from now on, to whom nothing is left of the one before. */
  renew(): void;
  /** Stops the running statement; it ends with SQLITE_INTERRUPT. */
  interrupt(): void;
  /** Rolls back an open transaction and gives the connection back. Idempotent. */
  close(): Promise<void>;
}

/**
 * What becomes of changes that meet rows changed otherwise meanwhile. `theirs`: the changeset's word counts
 * where that can be; `ours`: the database's. With `abort` nothing is replaced either: whoever asked sees the
 * conflicts and rolls back.
 */
export type ConflictPolicy = 'abort' | 'ours' | 'theirs';

export interface ChangesetConflict {
  /**
   * changed: the row has other values than the change starts from; gone: there is no such row; exists: there
   * is one already; constraint: another rule of the schema stands against it; foreign-key: references would
   * be left without their row.
   */
  readonly kind: 'changed' | 'gone' | 'exists' | 'constraint' | 'foreign-key';
  readonly table: string | null;
  readonly operation: 'insert' | 'update' | 'delete' | null;
  readonly key: readonly SqlValue[];
  /** The row as it is; null where it is not there, or not known. */
  readonly ours: readonly SqlValue[] | null;
  /** As the change would have it; null: deleted. */
  readonly theirs: readonly SqlValue[] | null;
}

export interface ChangesetOutcome {
  /** The first thousand. */
  readonly conflicts: readonly ChangesetConflict[];
  readonly conflictCount: number;
}

/** A connection that takes changesets, too. */
export interface MergeConnection extends EngineConnection {
  /**
   * Applies a changeset of SQLite's session extension in the open write transaction, which stays open.
   * Conflicts are told, not thrown. Rejects with a SqlFailure when it cannot be applied at all: nothing of it
   * is then.
   */
  applyChangeset(changeset: Uint8Array, policy: ConflictPolicy): Promise<ChangesetOutcome>;
}

/** A step's failure where there is no event stream to put it in (runScript, describe). */
export class SqlFailure extends Error {
  override readonly name = 'SqlFailure';
  readonly error: SqlError;
  constructor(error: SqlError) {
    super(error.message);
    this.error = error;
  }
}

export interface TransferProgress {
  readonly doneBytes: number;
  readonly totalBytes: number | null;
}

/** A database file that is to become a volume's. */
export interface ImportFile {
  readonly path: string;
  /** Of a scratch file; absent: it is read as it lies there. */
  readonly scratch?: ScratchKey | null;
  /** As whoever sent it knows it: for what they are told. */
  readonly name: string;
  /** Virtual tables whose modules are not here are left out; else the file is refused. */
  readonly isPartial?: boolean;
}

/** Pages of the database to be imported, in our format. */
export interface ImportSource {
  readonly pages: number;
  /** What will not work here, in sentences. */
  readonly notes: readonly string[];
  read(firstPage: number, count: number): Promise<Uint8Array>;
  close(): Promise<void>;
}

/** As far as SQL knows roles: those above may do in it what `schema` may. */
export type SqlRole = 'read' | 'write' | 'schema';

export interface ConnectOptions {
  /** Every write is refused with SQLITE_READONLY. */
  readonly readonly: boolean;
  /** What its client may do; the rest is refused with SQLITE_AUTH. Absent: everything. */
  readonly role?: Role;
}

/** One open volume's engine. */
export interface Engine {
  readonly running: RunningPrograms;
  connect(options: ConnectOptions): Promise<EngineConnection>;
  connectToMerge(): Promise<MergeConnection>;
  /**
   * Or not: for all who do not say otherwise by `PRAGMA foreign_keys`, outside of the transactions that are
   * open.
   */
  enforceForeignKeys(on: boolean): void;
  /** The whole database at the current read point, as a SQLite file's bytes in order. */
  exportDatabase(onProgress?: (progress: TransferProgress) => void): AsyncIterable<Uint8Array>;
  /**
   * Fills an empty volume with a database, which its caller closes. It appears at once, at the end, or not at
   * all. Throws NOT_EMPTY.
   */
  importDatabase(
    source: ImportSource,
    onProgress?: (progress: TransferProgress) => void,
  ): Promise<{ readonly pages: number; readonly lsn: Lsn }>;
  /**
   * Overwrites with zeros those of the pages that lie beyond the database's end, in one commit. Resolves with
   * false, and changes nothing, while the volume is in use.
   */
  erasePages(pages: readonly number[]): Promise<boolean>;
  status(): EngineStatus;
  /** Nobody would miss it: nothing runs, no transaction is open, no connection has a state. */
  readonly isAtRest: boolean;
  /**
   * Before it is closed: what comes now waits, and is told the reason, while open transactions come to their
   * end. Resolves when they have, or after `timeoutMs`.
   */
  drain(timeoutMs: number): Promise<void>;
  /**
   * With a reason, everybody who still uses it is told that: what was handed over hardens first (bounded),
   * nothing new begins. Its thread may still be ending.
   */
  close(reason?: TidemarkError): Promise<void>;
}

export interface EngineStatus {
  readonly connections: number;
  /** Exports and imports under way. */
  readonly transfers: number;
  readonly openTransactions: number;
  /** Threads for long reads. */
  readonly readerThreads: number;
  readonly pageCache: {
    readonly pages: number;
    readonly bytes: number;
    readonly limitBytes: number;
    readonly hits: number;
    readonly misses: number;
  };
  readonly databasePages: number;
  readonly statements: number;
  readonly commits: number;
}

export interface EngineLimits {
  readonly pageCacheBytes: number;
  /**
   * Dirty pages one transaction may hold before it is refused (TOO_LARGE → SQLITE_FULL with a clear message).
   */
  readonly maxTransactionBytes: number;
  /** For SQLite in all threads of the process (memory-budget.ts). The engine opened last sets it. */
  readonly sqlMemoryBytes: number;
  /** Longest a statement may run, 0: no limit. */
  readonly statementTimeoutMs: number;
  /** How long a writer waits for the volume's writer lock before SQLITE_BUSY. */
  readonly busyTimeoutMs: number;
  /** How long a writer waits for a volume that takes no writes before NO_QUORUM. */
  readonly writableTimeoutMs: number;
  /** Longest a transaction may stay open in all. */
  readonly transactionTimeoutMs: number;
  readonly maxRowBytes: number;
  readonly maxSqlBytes: number;
  readonly maxConnections: number;
}
