/**
 * Wraps one SQLite connection to the volume, with its volume file, prepared statements and error translation.
 * A handle is lent to one client connection at a time; `reset` cleans it or reports that it must be closed.
 *
 * The read mode determines a statement's read point when SQLite takes its SHARED lock:
 * - 'durable' reads at VDL, or at the head if this client has seen or written something newer.
 * - 'head' reads at the newest submitted MTR, as writes and transactions require.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { TidemarkError } from '../../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, NO_LSN, toLsn } from '../../../../src/log/lsn.ts';
import { isBlank } from '../../sql/words.ts';
import type { ChangesetOutcome, ConflictPolicy, SqlFailure, SqlRole, SqlValue } from '../../api.ts';
import type { ClientMemory } from '../../client-memory.ts';
import type { ChangesetApplier } from './apply-changeset.ts';
import { replaceConcurrentKeyword } from './begin-concurrent.ts';
import { alterColumn } from './alter-column.ts';
import { type ColumnChange, parseColumnChange } from './column-change.ts';
import { DumpedTables } from './dumped-tables.ts';
import { type ChangeCounts, NO_CHANGES } from './change-counts.ts';
import { FailureReasons, tooBig } from './failure-reasons.ts';
import { ForeignKeys } from './foreign-keys.ts';
import {
  type ConnectionFrame,
  CONNECTION_SETTINGS,
  openConnection,
  protectDatabase,
} from './open-connection.ts';
import { authorize, isJudged, PRAGMA, READ, roleFailure, STATEMENTS_TABLE } from './policy.ts';
import {
  resultSql,
  evaluatePragma,
  type PragmaResult,
  type PragmaSettings,
  UNKNOWN_PRAGMA,
} from '../sqlite/pragmas.ts';
import { PreparedStatements } from './prepared-statements.ts';
import { CachedSchema, type SchemaHistory, type SchemaVersion } from './schema-versions.ts';
import { CODE_NO_MEMORY, failure, noMemory } from '../sqlite/sql-errors.ts';
import { kindOf, type StatementKind } from '../../sql/text.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { PreparedStatement } from '../sqlite/statement.ts';
import { mayCreateVectorIndex } from '../vectors/index-definition.ts';
import { completeVectorIndex } from '../vectors/index-schema.ts';
import type { VfsClient } from '../vfs/vfs.ts';
import { LOCK, VolumeFile, type VolumeFileOwner, type VolumeView } from '../vfs/volume-file.ts';

const PREPARE_PERSISTENT = 1;
const ROW = 100;
const DONE = 101;
const CODE_INTERRUPT = 9;
const CODE_TOO_BIG = 18;
/** A statement counts as a script's last if at most this many bytes of blanks and comments follow it. */
const MAX_TRAILING_BYTES = 1_024;
const DATA_VERSION = /^[\s;]*PRAGMA\s+(?:\w+\s*\.\s*)?data_version[\s;]*$/i;

export interface HandleEnvironment extends ConnectionFrame {
  readonly view: VolumeView;
  readonly schemas: SchemaHistory;
  readonly readonlyReason: string | null;
  readonly changesets: ChangesetApplier;
  readonly changeCounts: ChangeCounts;
  /** Returns the volume's default, for clients that have not set `PRAGMA foreign_keys`. */
  enforcesForeignKeys(): boolean;
  readonly maxReadAheadPages: number;
}

/** The properties that a client and a handle must share for the handle to be lent to it. */
export interface HandleKind {
  readonly readonly: boolean;
  readonly role: SqlRole;
}

/** The client connection that a handle is lent to. */
export interface HandleUser {
  /** The read point of an offloaded read, or null if the handle chooses its own. */
  readonly givenReadPoint: Lsn | null;
  holdsWriterLock(): boolean;
  /** Returns the reason to stop the statement, or null to continue. It is polled while SQLite runs. */
  stopReason(): SqlFailure | null;
  /** Called periodically while a statement occupies the thread, so that other clients can be served. */
  duringStep(): void;
}

/**
 * Returns true if statements of this kind are worth caching. PRAGMAs take effect and are answered at prepare
 * time, and schema changes are rarely run twice.
 */
function isWorthKeeping(kind: StatementKind): boolean {
  return kind !== 'pragma' && kind !== 'schema';
}

export class SqlHandle implements VfsClient, VolumeFileOwner {
  readonly id: number;
  readonly readonly: boolean;
  /** The role of every client of this handle, because its cached statements were authorized for it. */
  readonly role: SqlRole;
  readonly file: VolumeFile;
  readonly settings: PragmaSettings;
  readonly #env: HandleEnvironment;
  readonly #reasons: FailureReasons;
  readonly #schema: CachedSchema;
  readonly #statements = new PreparedStatements();
  readonly #foreignKeys: ForeignKeys;
  readonly #dumpedTables: DumpedTables;
  /** The current statement, if it writes a dump's entry for a virtual table. */
  #dumpedEntry: PreparedStatement | null = null;
  /** Maps each placeholder statement to its ALTER COLUMN, which SQLite cannot parse. */
  readonly #columnChanges = new WeakMap<PreparedStatement, ColumnChange>();
  /** The text of each statement that may create a vector index. */
  readonly #vectorIndexes = new WeakMap<PreparedStatement, string>();
  #db: Pointer = 0;
  #hasExtension = false;
  #user: HandleUser | null = null;
  #readMode: 'durable' | 'head' = 'durable';
  #seenLsn: Lsn = NO_LSN;
  #lastCommit: Lsn = NO_LSN;
  /** The number of redo records that the current client has written. */
  #writtenRecords = 0;
  #leavesTrace = false;
  /** The engine's answer to the PRAGMA that was prepared most recently. */
  #pragmaResult: PragmaResult | null = null;
  #isForeignKeysSet = false;
  /** True if the statement being prepared or run reads `STATEMENTS_TABLE`. */
  #showsStatements = false;
  #isStepping = false;
  /** True while the engine runs its own SQL, which bypasses authorization. */
  #isOurs = true;
  #isVacuuming = false;
  #isRollingBack = false;
  /** True if the client's current statement uses a PRAGMA. */
  #queriesPragma = false;

  private constructor(env: HandleEnvironment, id: number, { readonly, role }: HandleKind) {
    this.#env = env;
    this.#reasons = new FailureReasons(env.lib, env.readonlyReason, env.limits.maxRowBytes, role);
    this.#schema = new CachedSchema(env.schemas);
    this.#foreignKeys = new ForeignKeys(env.lib, () => env.enforcesForeignKeys());
    this.id = id;
    this.readonly = readonly;
    this.role = role;
    this.settings = { busyTimeoutMs: env.limits.busyTimeoutMs, maxBusyTimeoutMs: env.limits.busyTimeoutMs };
    this.file = new VolumeFile(env.view, this, {
      maxOverlayPages: Math.max(1, Math.floor(env.limits.maxTransactionBytes / PAGE_SIZE_BYTES)),
      maxReadAheadPages: env.maxReadAheadPages,
    });
    this.#dumpedTables = new DumpedTables(env.lib, this);
  }

  /** Opens a handle. `register` runs first, because SQLite's callbacks look up the handle by `id`. */
  static open(
    env: HandleEnvironment,
    id: number,
    kind: HandleKind,
    register: (handle: SqlHandle) => void,
  ): SqlHandle {
    const handle = new SqlHandle(env, id, kind);
    register(handle);
    try {
      handle.#open();
      return handle;
    } catch (error) {
      handle.close();
      throw error;
    }
  }

  /**
   * Lends the handle to `user` and hides all state of earlier clients. `memory` is the state from the user's
   * previous handle, or null for a new user.
   */
  lendTo(user: HandleUser, memory: ClientMemory | null): void {
    this.#user = user;
    this.#seenLsn = memory?.seenLsn ?? NO_LSN;
    this.#writtenRecords = memory?.writtenRecords ?? 0;
    this.#readMode = 'durable';
    this.settings.busyTimeoutMs = memory?.busyTimeoutMs ?? this.settings.maxBusyTimeoutMs;
    this.#foreignKeys.lend(memory?.foreignKeys ?? null);
    this.#statements.changeClient();
    this.restoreCounts(memory);
  }

  /** Sets what last_insert_rowid(), changes() and total_changes() return. */
  restoreCounts(memory: ClientMemory | null): void {
    this.#env.lib.c.sqlite3_set_last_insert_rowid(this.#db, memory?.lastInsertRowid ?? 0n);
    this.#env.changeCounts.set(this.#db, memory?.changes ?? NO_CHANGES);
  }

  /** Applies the volume's settings, which may have changed. Call it before each batch. */
  followSettings(): void {
    if (this.isAutocommit) this.#foreignKeys.follow(this.#db);
  }

  /** True if the handle has no client state other than `memory`, so another client can use it. */
  get isClean(): boolean {
    return this.isAutocommit && !this.#leavesTrace && this.file.lock === LOCK.none;
  }

  /** True if the handle has client state that `memory` does not include. */
  get leavesTrace(): boolean {
    return this.#leavesTrace;
  }

  /** True if the client has temporary objects or settings that a new connection would lack. */
  get hasState(): boolean {
    const { busyTimeoutMs, maxBusyTimeoutMs } = this.settings;
    return this.#leavesTrace || this.#foreignKeys.own !== null || busyTimeoutMs !== maxBusyTimeoutMs;
  }

  get memory(): ClientMemory {
    return {
      seenLsn: this.#seenLsn,
      lastInsertRowid: this.lastInsertRowid,
      changes: this.#env.changeCounts.get(this.#db),
      writtenRecords: this.#writtenRecords,
      busyTimeoutMs: this.settings.busyTimeoutMs,
      foreignKeys: this.#foreignKeys.own,
    };
  }

  get library(): SqliteLibrary {
    return this.#env.lib;
  }

  /** The underlying `sqlite3*` pointer. */
  get database(): Pointer {
    return this.#db;
  }

  get isAutocommit(): boolean {
    return this.#env.lib.c.sqlite3_get_autocommit(this.#db) !== 0;
  }

  get isWriting(): boolean {
    return this.file.lock >= LOCK.reserved;
  }

  /** True if another handle at the same read point could return different results to this client. */
  get hasOwnView(): boolean {
    return this.isWriting || this.#leavesTrace || this.#showsStatements;
  }

  /**
   * Returns what another handle needs to read the same snapshot. In a transaction, this fixes the snapshot.
   */
  shareReadPoint(): { readonly readPoint: Lsn; readonly schema: SchemaVersion } {
    // This takes SQLite's lock, and so the transaction's read point, without loading the schema.
    if (!this.isAutocommit && this.file.lock === LOCK.none) this.queryNumber('PRAGMA schema_version');
    const readPoint = this.file.lock === LOCK.none ? this.nextReadPoint() : this.file.readPoint;
    return { readPoint, schema: this.#schema.here };
  }

  /** The schema version at the most recent read point. */
  get schemaVersion(): SchemaVersion {
    return this.#schema.here;
  }

  /** The highest CPL that this client has written or seen. */
  get seenLsn(): Lsn {
    return this.#seenLsn;
  }

  /**
   * The LSN that must be durable before results are released. A result is no newer than its read points, nor
   * than the newest page that it can come from. PRAGMAs can reveal more than pages do: data_version shows
   * that other clients have committed.
   */
  get shownLsn(): Lsn {
    const { newestVersion } = this.file;
    return this.#queriesPragma || newestVersion >= this.#seenLsn ? this.#seenLsn : toLsn(newestVersion);
  }

  /** The CPL of the newest MTR made on this handle. */
  get lastCommit(): Lsn {
    return this.#lastCommit;
  }

  get lastInsertRowid(): bigint {
    return this.#env.lib.c.sqlite3_last_insert_rowid(this.#db);
  }

  get totalChanges(): bigint {
    return this.#env.lib.c.sqlite3_total_changes64(this.#db);
  }

  get changes(): number {
    return Number(this.#env.lib.c.sqlite3_changes64(this.#db));
  }

  setReadMode(mode: 'durable' | 'head'): void {
    this.#readMode = mode;
  }

  setVacuuming(on: boolean): void {
    this.#isVacuuming = on;
  }

  /** Prepares the single statement in `sql`, or takes it from the cache. Release it with `finish`. */
  prepare(sql: string): PreparedStatement {
    this.#followSchema();
    const kept = this.#statements.take(sql);
    if (kept !== null) return kept;
    const statement = this.prepareAgain(sql);
    if (isWorthKeeping(statement.kind) && statement !== this.#dumpedEntry && !this.#showsStatements)
      this.#statements.keep(sql, statement);
    return statement;
  }

  /** Prepares without the cache, because a cached statement may still report outdated columns. */
  prepareAgain(sql: string): PreparedStatement {
    this.#followSchema();
    const { lib } = this.#env;
    const { statement, restBytes } = lib.withString(sql, (at, length) => {
      const prepared = this.#prepareAt(at, length, sql);
      const end = at + length;
      return {
        statement: prepared.statement,
        restBytes: prepared.tail < end ? lib.text(prepared.tail, end - prepared.tail) : '',
      };
    });
    if (statement === null) throw failure('SQL_NO_STATEMENT', 'the SQL text contains no statement');
    if (restBytes !== '' && !isBlank(restBytes)) {
      statement.finalize();
      throw failure('SQL_MANY_STATEMENTS', 'the SQL text contains more than one statement');
    }
    const answering = statement.kind === 'pragma' ? this.#prepareResult(sql) : null;
    if (answering !== null) statement.finalize();
    this.#statements.use(answering ?? statement);
    return answering ?? statement;
  }

  /** Returns true if the result of `sql` depends only on the read point. Throws like `prepare`. */
  isPlainQuery(sql: string): boolean {
    const statement = this.prepare(sql);
    const isPlain = statement.isQuery && !this.hasOwnView;
    this.finish(statement);
    return isPlain;
  }

  finish(statement: PreparedStatement): void {
    this.#statements.finish(statement);
    if (this.#queriesPragma) this.file.noteVersion(this.#seenLsn);
    this.#queriesPragma = false;
    this.#showsStatements = false;
    if (statement !== this.#dumpedEntry) return;
    this.#dumpedEntry = null;
    this.#dumpedTables.endEntry();
  }

  /**
   * Runs `each` on the statements of a script, in order, without caching them. The text stays in SQLite's
   * memory throughout. This is a generator because `each` may have to wait. Its `offset` is in bytes.
   */
  *script<Wait, Wake>(
    sql: string,
    each: (
      statement: PreparedStatement,
      isLast: () => boolean,
      offset: number,
    ) => Generator<Wait, void, Wake>,
  ): Generator<Wait, void, Wake> {
    const { lib } = this.#env;
    const start = lib.ownedString(sql);
    const end = start + Buffer.byteLength(sql);
    try {
      let at = start;
      while (at < end) {
        this.#followSchema();
        const { statement, tail } = this.#prepareAt(at, end - at, null);
        const offset = at - start;
        at = tail;
        if (statement === null) continue;
        this.#statements.use(statement);
        try {
          yield* each(
            statement,
            () => end - tail <= MAX_TRAILING_BYTES && isBlank(lib.text(tail, end - tail)),
            offset,
          );
        } finally {
          this.finish(statement);
        }
      }
    } finally {
      lib.c.sqlite3_free(start);
    }
  }

  /** Steps the statement. Returns true if a row is available, or false when it is done. */
  step(statement: PreparedStatement): boolean {
    this.#reasons.clear();
    const columnChange = this.#columnChanges.get(statement);
    if (columnChange !== undefined) {
      this.#alterColumn(columnChange);
      return false;
    }
    if (statement.kind === 'schema' && this.#createVectorIndex(statement)) return false;
    this.#isStepping = true;
    const rc = this.#env.lib.c.sqlite3_step(statement.pointer);
    this.#isStepping = false;
    if (rc !== ROW && rc !== DONE) throw this.#error();
    // SQLite's integrity check continues after a failed read, and would report the page as damaged.
    const { storage } = this.#reasons;
    if (storage !== null && statement.isReadonly && statement.columns().length > 0) {
      const stop = storage.code === 'INTERRUPTED' ? this.#user?.stopReason() : null;
      throw stop ?? failure(storage.code, storage.message);
    }
    if (rc === ROW) return true;
    if (statement === this.#dumpedEntry) this.#dumpedTables.entryIsWritten();
    // SQL has many ways to create a temporary table, view or trigger, but all of them show up here.
    if (statement.kind === 'schema' && !this.#leavesTrace)
      this.#leavesTrace = this.queryNumber('SELECT count(*) FROM sqlite_temp_schema') > 0;
    return false;
  }

  /**
   * Aborts a writing statement between two rows and undoes its writes. Inside a transaction, this rolls back
   * the whole transaction.
   */
  abort(statement: PreparedStatement): void {
    const { c } = this.#env.lib;
    c.sqlite3_interrupt(this.#db);
    const code = c.sqlite3_step(statement.pointer);
    assert(code === CODE_INTERRUPT || code === CODE_NO_MEMORY, 'an interrupted statement kept running');
  }

  /** Applies a changeset in the open transaction. */
  applyChangeset(changeset: Uint8Array, policy: ConflictPolicy): ChangesetOutcome {
    this.#reasons.clear();
    const applied = this.#env.changesets.apply(this.#db, changeset, policy);
    if (applied.code !== 0) throw this.#error();
    return { conflicts: applied.conflicts, conflictCount: applied.conflictCount };
  }

  /** Executes the engine's own statements and discards their results. */
  execute(sql: string): void {
    this.#reasons.clear();
    const rc = this.#env.lib.withString(sql, (at) => this.#env.lib.c.sqlite3_exec(this.#db, at, 0, 0, 0));
    if (rc !== 0) throw this.#error();
  }

  /** Runs one of the engine's own queries and returns all rows. */
  queryRows(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    const statement = this.prepareAgain(sql);
    const rows: SqlValue[][] = [];
    try {
      statement.bind({ args, namedArgs: [] });
      while (this.step(statement)) rows.push(statement.row());
      return rows;
    } finally {
      this.finish(statement);
    }
  }

  queryNumber(sql: string, args: readonly SqlValue[] = []): number {
    return Number(this.queryRows(sql, args)[0]?.[0] ?? 0);
  }

  #alterColumn(change: ColumnChange): void {
    const { lib, changeCounts } = this.#env;
    const changes = changeCounts.get(this.#db);
    try {
      this.#asOurs(() => alterColumn(lib, this, change));
    } finally {
      // In SQLite, a schema change does not affect the change counts.
      changeCounts.set(this.#db, changes);
    }
  }

  /**
   * Runs a CREATE INDEX with the options that a vector index needs, or returns false if it needs none. The
   * column is inspected only now, when no other writer can change it any more.
   */
  #createVectorIndex(statement: PreparedStatement): boolean {
    const sql = this.#vectorIndexes.get(statement);
    if (sql === undefined) return false;
    const complete = completeVectorIndex(sql, (query, args) => this.queryRows(query, args));
    if (complete !== null) this.queryRows(complete);
    return complete !== null;
  }

  #asOurs(work: () => void): void {
    const wasOurs = this.#isOurs;
    this.#isOurs = true;
    try {
      work();
    } finally {
      this.#isOurs = wasOurs;
    }
  }

  /** Resets running statements and rolls back. It cannot fail, since SQLite's rollback always completes. */
  rollback(): void {
    this.#rollBack(true);
  }

  /** Rolls back, but leaves the bindings of statements that are prepared and not running. */
  rollbackTransaction(): void {
    this.#rollBack(false);
  }

  #rollBack(resetsStatements: boolean): void {
    this.#isRollingBack = true;
    try {
      if (resetsStatements) this.#statements.resetUsed();
      if (!this.isAutocommit) this.execute('ROLLBACK');
    } finally {
      this.#isRollingBack = false;
    }
  }

  /** Takes the handle back from its user. Returns false if it retains client state and must be closed. */
  reset(): boolean {
    this.rollback();
    this.#user = null;
    return this.isClean;
  }

  close(): void {
    this.#statements.close();
    if (this.#db !== 0) this.#env.lib.c.sqlite3_close_v2(this.#db);
    this.#db = 0;
    this.file.unlockTo(LOCK.none);
  }

  // SQLite calls the following methods while it works.

  /** The progress handler. A non-zero result stops the statement. */
  onProgress(): number {
    const reason = this.#isRollingBack ? null : (this.#user?.stopReason() ?? null);
    if (reason !== null) {
      this.#reasons.stop = reason;
      return 1;
    }
    // Outside a step, SQLite may be using memory that other connections' statements also use.
    if (this.#isStepping) this.#user?.duringStep();
    return 0;
  }

  /** The authorizer. A non-zero result makes the prepare fail. */
  onAuthorize(action: number, first: Pointer, second: Pointer): number {
    if (action === READ) return this.#onRead(first);
    if (this.#isOurs || !isJudged(action, this.role)) return 0;
    this.#queriesPragma ||= action === PRAGMA;
    const { lib } = this.#env;
    const verdict = authorize(action, lib.string(first), lib.string(second), {
      isVacuuming: this.#isVacuuming,
      role: this.role,
    });
    if (verdict.kind === 'leaves-trace') this.#leavesTrace = true;
    if (verdict.kind !== 'denied') return 0;
    this.#reasons.denial = verdict;
    return 1;
  }

  #onRead(table: Pointer): number {
    if (!this.#env.lib.isText(table, STATEMENTS_TABLE)) return 0;
    this.#showsStatements = true;
    if (!this.#isStepping) return 0;
    // SQLite is re-preparing the statement during a step, too late to evict other clients' statements.
    this.#reasons.denial = {
      reason: `the schema has changed, and the statement now reads ${STATEMENTS_TABLE}: retry the statement`,
    };
    return 1;
  }

  nextReadPoint(): Lsn {
    const { view } = this.#env;
    const vdl = view.vdl();
    const own = this.#readMode === 'head' || this.#seenLsn > vdl ? view.head() : vdl;
    const point = this.#user?.givenReadPoint ?? own;
    if (point > this.#seenLsn) this.#seenLsn = point;
    this.#schema.readFrom(point);
    return point;
  }

  holdsWriterLock(): boolean {
    return this.#user?.holdsWriterLock() ?? false;
  }

  isInterrupted(): boolean {
    return !this.#isRollingBack && (this.#user?.stopReason() ?? null) !== null;
  }

  committed(cpl: Lsn, records: number): void {
    this.#lastCommit = cpl;
    this.#writtenRecords += records;
    this.#seenLsn = cpl;
    this.#schema.committed(cpl);
  }

  noteFailure(error: TidemarkError): void {
    this.#reasons.storage = error;
  }

  /** Records the error of a SQL function, of which SQLite would keep only the message. */
  noteFunctionFailure(failed: SqlFailure): void {
    this.#reasons.inFunction = failed;
  }

  pragma(name: string, argument: string | null): PragmaResult | null {
    if (this.#isOurs) return null;
    // Applications send this on close. It may run ANALYZE, which requires the schema role.
    if (name === 'optimize' && this.role !== 'schema') return { kind: 'value', column: '', value: null };
    this.#isForeignKeysSet ||= name === 'foreign_keys' && argument !== null;
    this.#pragmaResult =
      name === 'writable_schema'
        ? this.#dumpedTables.pragma(argument)
        : evaluatePragma(name, argument, this.settings);
    return this.#pragmaResult;
  }

  #open(): void {
    this.#db = openConnection(this.#env, this);
    if (this.#env.lib.c.sqlite3_extended_errcode(this.#db) !== 0) throw this.#error();
    this.execute(CONNECTION_SETTINGS);
    protectDatabase(this.#env.lib, this.#db);
    this.#isOurs = false;
  }

  /** Prepares the first statement at `at`, a NUL-terminated string of `length` bytes. */
  #prepareAt(
    at: Pointer,
    length: number,
    sql: string | null,
  ): { readonly statement: PreparedStatement | null; readonly tail: Pointer } {
    this.#reasons.clear();
    this.#pragmaResult = null;
    this.#showsStatements = false;
    const { lib } = this.#env;
    // Include the NUL. Otherwise SQLite copies the rest of a script for each statement, and applies its
    // length limit to all of it.
    const prepare = (): number =>
      lib.c.sqlite3_prepare_v3(this.#db, at, length + 1, PREPARE_PERSISTENT, lib.out, lib.out + 4);
    let isEntry = false;
    let code = prepare();
    const isConcurrentBegin = code !== 0 && replaceConcurrentKeyword(lib, this.#db, at);
    if (isConcurrentBegin) code = prepare();
    if (code !== 0) {
      const refusal =
        code === CODE_TOO_BIG
          ? tooBig('the SQL text of a statement', this.#env.limits.maxSqlBytes)
          : this.#error();
      const text = sql ?? lib.text(at, length);
      const columnChange = parseColumnChange(text);
      if (columnChange !== null) {
        if (this.role !== 'schema') throw roleFailure('schema', this.role);
        return this.#standInFor(columnChange, text, at, length);
      }
      isEntry = this.#dumpedTables.beginEntry(text);
      if (!isEntry) throw refusal;
      // The queries in `beginEntry` may have overwritten the scratch memory.
      lib.heap.write(text, at, length, 'utf8');
      lib.heap[at + length] = 0;
      if (prepare() !== 0) {
        this.#dumpedTables.endEntry();
        throw this.#error();
      }
    }
    const pointer = lib.pointer(lib.out);
    const tail = lib.pointer(lib.out + 4);
    if (pointer === 0) return { statement: null, tail: Math.max(tail, at + 1) };
    const text = sql ?? lib.text(at, tail - at);
    const statement = new PreparedStatement(lib, pointer, kindOf(text));
    statement.isConcurrentBegin = isConcurrentBegin;
    if (isEntry) this.#dumpedEntry = statement;
    if (statement.kind === 'schema' && mayCreateVectorIndex(text)) this.#vectorIndexes.set(statement, text);
    if (this.#showsStatements) this.#statements.forgetOthers();
    if (this.#isForeignKeysSet) {
      this.#isForeignKeysSet = false;
      if (this.isAutocommit) this.#foreignKeys.noteSet(this.#db);
    }
    return { statement, tail };
  }

  /** Prepares a placeholder for an ALTER COLUMN. `text` is stored at `at` and may hold more statements. */
  #standInFor(
    change: ColumnChange,
    text: string,
    at: Pointer,
    length: number,
  ): { readonly statement: PreparedStatement; readonly tail: Pointer } {
    const { lib } = this.#env;
    const { statement } = lib.withString(UNKNOWN_PRAGMA, (pragma, bytes) =>
      this.#prepareAt(pragma, bytes, 'ALTER'),
    );
    assert(statement !== null, 'could not prepare a placeholder statement');
    this.#columnChanges.set(statement, change);
    // Preparing the placeholder may have overwritten the scratch memory.
    lib.heap.write(text, at, length, 'utf8');
    lib.heap[at + length] = 0;
    return { statement, tail: at + Buffer.byteLength(text.slice(0, change.end)) };
  }

  /** Prepares the engine's answer to the PRAGMA just prepared, or returns null if SQLite handles it. */
  #prepareResult(sql: string): PreparedStatement | null {
    const response = DATA_VERSION.test(sql) ? this.#dataVersion() : this.#pragmaResult;
    if (response?.kind !== 'value') return null;
    return this.#env.lib.withString(resultSql(response), (at, length) => this.#prepareAt(at, length, sql))
      .statement;
  }

  /**
   * Returns a data_version that changes with other clients' commits but not with this client's. SQLite's own
   * counter belongs to the handle, whichever client uses it, whereas LSNs are the same on every handle.
   */
  #dataVersion(): PragmaResult {
    const readPoint = this.file.lock === LOCK.none ? this.nextReadPoint() : this.file.readPoint;
    return { kind: 'value', column: 'data_version', value: readPoint - this.#writtenRecords };
  }

  /**
   * Makes SQLite drop its cached schema if that is incomplete or differs from the schema at the next
   * statement's read point (schema-versions.ts).
   */
  #followSchema(): void {
    if (!this.#hasExtension) this.#addExtension();
    const isReading = this.file.lock !== LOCK.none;
    const isStale = this.#schema.isStale(isReading, () => this.nextReadPoint());
    if (!this.#dumpedTables.takeUpdates() && !isStale) return;
    this.#statements.forgetAll();
    // This takes no lock, even in a transaction, so it does not fix the transaction's read point.
    this.#asOurs(() => this.execute('PRAGMA writable_schema=RESET'));
    this.#schema.forgotten(isReading);
  }

  /** The extension can appear while the handle is open, when the cluster's level rises. */
  #addExtension(): void {
    const { lib } = this.#env;
    if (lib.extension === null) return;
    if (!lib.extension.addTo(this.#db)) throw noMemory(lib);
    this.#hasExtension = true;
  }

  #error(): SqlFailure {
    return this.#reasons.failureOf(this.#db, () => this.#user?.stopReason() ?? null);
  }
}
