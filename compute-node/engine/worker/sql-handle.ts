/**
 * One SQLite connection on the volume: the handle, its volume file, its prepared statements, and the
 * translation of SQLite's failures. Lent to one client connection at a time; `reset` hands it back clean, or
 * says that it must be closed.
 *
 * Which read point a statement sees is decided here, when SQLite takes its SHARED lock:
 *   'durable'  VDL, unless this client has seen or written something newer; then the head
 *   'head'     the newest handed-over MTR: what writes and transactions need
 */
import { assert } from '../../../src/base/assert.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, NO_LSN, toLsn } from '../../../src/log/lsn.ts';
import { isBlank } from '../sql-words.ts';
import type { ChangesetOutcome, ConflictPolicy, SqlFailure, SqlRole, SqlValue } from '../api.ts';
import type { ClientMemory } from '../client-memory.ts';
import type { ChangesetApplier } from './apply-changeset.ts';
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
  answeringSql,
  answerPragma,
  type PragmaAnswer,
  type PragmaSettings,
  UNKNOWN_PRAGMA,
} from './pragmas.ts';
import { PreparedStatements } from './prepared-statements.ts';
import { RememberedSchema, type SchemaHistory, type SchemaVersion } from './schema-versions.ts';
import { CODE_NO_MEMORY, failure } from './sql-errors.ts';
import { kindOf, type StatementKind } from './sql-text.ts';
import type { Pointer } from './sqlite-library.ts';
import { PreparedStatement } from './statement.ts';
import type { VfsClient } from './vfs.ts';
import { LOCK, VolumeFile, type VolumeFileOwner, type VolumeView } from './volume-file.ts';

const PREPARE_PERSISTENT = 1;
const ROW = 100;
const DONE = 101;
const CODE_INTERRUPT = 9;
const CODE_TOO_BIG = 18;
const DATA_VERSION = /^[\s;]*PRAGMA\s+(?:\w+\s*\.\s*)?data_version[\s;]*$/i;

export interface HandleEnvironment extends ConnectionFrame {
  readonly view: VolumeView;
  readonly schemas: SchemaHistory;
  readonly readonlyReason: string | null;
  readonly changesets: ChangesetApplier;
  readonly changeCounts: ChangeCounts;
  /** Of the volume, for those who say nothing else. */
  enforcesForeignKeys(): boolean;
  readonly maxReadAheadPages: number;
}

/** Handles are lent only to clients of the same kind. */
export interface HandleKind {
  readonly readonly: boolean;
  readonly role: SqlRole;
}

/** The client connection that a handle is lent to. */
export interface HandleUser {
  /** Another thread's, whose read this is; null: it takes one of its own. */
  readonly givenReadPoint: Lsn | null;
  holdsWriterLock(): boolean;
  /** Asked now and then while SQLite runs: why the statement is to stop, null to go on. */
  stopReason(): SqlFailure | null;
  /** Its statement goes on, and keeps the thread: others may be looked after. */
  duringStep(): void;
}

/**
 * PRAGMAs act, and are answered, while they are prepared; and what changes the schema is seldom run twice.
 */
function isWorthKeeping(kind: StatementKind): boolean {
  return kind !== 'pragma' && kind !== 'schema';
}

export class SqlHandle implements VfsClient, VolumeFileOwner {
  readonly id: number;
  readonly readonly: boolean;
  /** Of all who ever have it: what it has prepared was judged by that. */
  readonly role: SqlRole;
  readonly file: VolumeFile;
  readonly settings: PragmaSettings;
  readonly #env: HandleEnvironment;
  readonly #reasons: FailureReasons;
  readonly #schema: RememberedSchema;
  readonly #statements = new PreparedStatements();
  readonly #foreignKeys: ForeignKeys;
  readonly #dumpedTables: DumpedTables;
  /** Writes a dump's entry for a virtual table. */
  #dumpedEntry: PreparedStatement | null = null;
  /** What the statements that SQLite does not know stand for. */
  readonly #columnChanges = new WeakMap<PreparedStatement, ColumnChange>();
  #db: Pointer = 0;
  #user: HandleUser | null = null;
  #readMode: 'durable' | 'head' = 'durable';
  #seenLsn: Lsn = NO_LSN;
  #lastCommit: Lsn = NO_LSN;
  /** By the client. */
  #writtenRecords = 0;
  #leavesTrace = false;
  /** Of the PRAGMA that is being prepared, or was last. */
  #pragmaAnswer: PragmaAnswer | null = null;
  #isForeignKeysSet = false;
  /** What is being prepared, or run, reads `STATEMENTS_TABLE`. */
  #showsStatements = false;
  #isStepping = false;
  /** What runs is no client's: nothing of it is judged. */
  #isOurs = true;
  #isVacuuming = false;
  #isRollingBack = false;
  /** The client does, in the statement that is run. */
  #asksPragma = false;

  private constructor(env: HandleEnvironment, id: number, { readonly, role }: HandleKind) {
    this.#env = env;
    this.#reasons = new FailureReasons(env.lib, env.readonlyReason, env.limits.maxRowBytes, role);
    this.#schema = new RememberedSchema(env.schemas);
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

  /** `id` names the handle to the authorizer and progress callbacks, so it must be registered before. */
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
   * `memory`: of the user's last handle; null for a new user. Nothing of anybody else's is to be seen from
   * here on.
   */
  lendTo(user: HandleUser, memory: ClientMemory | null): void {
    const { lib, changeCounts } = this.#env;
    this.#user = user;
    this.#seenLsn = memory?.seenLsn ?? NO_LSN;
    this.#writtenRecords = memory?.writtenRecords ?? 0;
    this.#readMode = 'durable';
    this.settings.busyTimeoutMs = memory?.busyTimeoutMs ?? this.settings.maxBusyTimeoutMs;
    this.#foreignKeys.lend(memory?.foreignKeys ?? null);
    this.#statements.changeClient();
    lib.c.sqlite3_set_last_insert_rowid(this.#db, memory?.lastInsertRowid ?? 0n);
    changeCounts.set(this.#db, memory?.changes ?? NO_CHANGES);
  }

  /** Before each program: the volume's settings may have changed. */
  followSettings(): void {
    if (this.isAutocommit) this.#foreignKeys.follow(this.#db);
  }

  /** Nothing but its memory ties it to its user. */
  get isClean(): boolean {
    return this.isAutocommit && !this.#leavesTrace && this.file.lock === LOCK.none;
  }

  /** Its user has, or has set, what is not on every connection. */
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

  /** The connection itself. */
  get database(): Pointer {
    return this.#db;
  }

  get isAutocommit(): boolean {
    return this.#env.lib.c.sqlite3_get_autocommit(this.#db) !== 0;
  }

  get isWriting(): boolean {
    return this.file.lock >= LOCK.reserved;
  }

  /** What its client reads here is not what it would read elsewhere at the same read point. */
  get hasOwnView(): boolean {
    return this.isWriting || this.#leavesTrace || this.#showsStatements;
  }

  /** What another handle needs to read what this one reads. In a transaction it stays so. */
  shareReadPoint(): { readonly readPoint: Lsn; readonly schema: SchemaVersion } {
    // Takes SQLite's lock, and with it the transaction's read point, without a look at the schema.
    if (!this.isAutocommit && this.file.lock === LOCK.none) this.queryNumber('PRAGMA schema_version');
    const readPoint = this.file.lock === LOCK.none ? this.nextReadPoint() : this.file.readPoint;
    return { readPoint, schema: this.#schema.here };
  }

  /** Highest CPL that this client has written or seen. */
  get seenLsn(): Lsn {
    return this.#seenLsn;
  }

  /**
   * What an answer tells is durable once this is: it is no newer than the read points that it was taken at, nor
   * than any page it can come from. PRAGMAs tell more than pages do: data_version, that others have committed.
   */
  get shownLsn(): Lsn {
    const { newestVersion } = this.file;
    return this.#asksPragma || newestVersion >= this.#seenLsn ? this.#seenLsn : toLsn(newestVersion);
  }

  /** CPL of the newest MTR made here. */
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

  /** The one statement in `sql`, a kept one when it was run before. Give it back with `finish`. */
  prepare(sql: string): PreparedStatement {
    this.#followSchema();
    const kept = this.#statements.take(sql);
    if (kept !== null) return kept;
    const statement = this.prepareAnew(sql);
    if (isWorthKeeping(statement.kind) && statement !== this.#dumpedEntry && !this.#showsStatements)
      this.#statements.keep(sql, statement);
    return statement;
  }

  /** One that was run before may still tell the columns that it had then. */
  prepareAnew(sql: string): PreparedStatement {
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
    if (statement === null) throw failure('SQL_NO_STATEMENT', 'the SQL text holds no statement');
    if (restBytes !== '' && !isBlank(restBytes)) {
      statement.finalize();
      throw failure('SQL_MANY_STATEMENTS', 'the SQL text holds more than one statement');
    }
    const answering = statement.kind === 'pragma' ? this.#prepareAnswer(sql) : null;
    if (answering !== null) statement.finalize();
    this.#statements.use(answering ?? statement);
    return answering ?? statement;
  }

  /** What it says depends on its read point alone. Throws as `prepare` does. */
  isPlainQuery(sql: string): boolean {
    const statement = this.prepare(sql);
    const isPlain = statement.isQuery && !this.hasOwnView;
    this.finish(statement);
    return isPlain;
  }

  finish(statement: PreparedStatement): void {
    this.#statements.finish(statement);
    if (this.#asksPragma) this.file.noteVersion(this.#seenLsn);
    this.#asksPragma = false;
    this.#showsStatements = false;
    if (statement !== this.#dumpedEntry) return;
    this.#dumpedEntry = null;
    this.#dumpedTables.endEntry();
  }

  /**
   * Runs `each` over the statements of a script, in order. The text stays in SQLite's memory meanwhile; the
   * statements are not cached. A generator, because `each` may have to wait.
   */
  *script<Wait, Wake>(
    sql: string,
    each: (statement: PreparedStatement) => Generator<Wait, void, Wake>,
  ): Generator<Wait, void, Wake> {
    const { lib } = this.#env;
    const start = lib.ownedString(sql);
    const end = start + Buffer.byteLength(sql);
    try {
      let at = start;
      while (at < end) {
        this.#followSchema();
        const { statement, tail } = this.#prepareAt(at, end - at, null);
        at = tail;
        if (statement === null) continue;
        this.#statements.use(statement);
        try {
          yield* each(statement);
        } finally {
          this.finish(statement);
        }
      }
    } finally {
      lib.c.sqlite3_free(start);
    }
  }

  /** True: a row is there. False: done. */
  step(statement: PreparedStatement): boolean {
    this.#reasons.clear();
    const columnChange = this.#columnChanges.get(statement);
    if (columnChange !== undefined) {
      this.#alterColumn(columnChange);
      return false;
    }
    this.#isStepping = true;
    const rc = this.#env.lib.c.sqlite3_step(statement.pointer);
    this.#isStepping = false;
    if (rc === ROW) return true;
    if (rc !== DONE) throw this.#error();
    if (statement === this.#dumpedEntry) this.#dumpedTables.entryIsWritten();
    // There are many ways to say that a table, view or trigger is temporary; this is what they have in
    // common.
    if (statement.kind === 'schema' && !this.#leavesTrace)
      this.#leavesTrace = this.queryNumber('SELECT count(*) FROM sqlite_temp_schema') > 0;
    return false;
  }

  /**
   * Ends a statement that writes between two of its rows, and takes back what it wrote: in a transaction, all
   * of that.
   */
  abort(statement: PreparedStatement): void {
    const { c } = this.#env.lib;
    c.sqlite3_interrupt(this.#db);
    const code = c.sqlite3_step(statement.pointer);
    assert(code === CODE_INTERRUPT || code === CODE_NO_MEMORY, 'an interrupted statement went on');
  }

  /** In the open transaction. */
  applyChangeset(changeset: Uint8Array, policy: ConflictPolicy): ChangesetOutcome {
    this.#reasons.clear();
    const applied = this.#env.changesets.apply(this.#db, changeset, policy);
    if (applied.code !== 0) throw this.#error();
    return { conflicts: applied.conflicts, conflictCount: applied.conflictCount };
  }

  /** Statements of our own, without results. */
  execute(sql: string): void {
    this.#reasons.clear();
    const rc = this.#env.lib.withString(sql, (at) => this.#env.lib.c.sqlite3_exec(this.#db, at, 0, 0, 0));
    if (rc !== 0) throw this.#error();
  }

  /** All rows, of our own asking. */
  queryRows(sql: string, args: readonly SqlValue[] = []): SqlValue[][] {
    const statement = this.prepareAnew(sql);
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
      // SQLite counts no rows of a change to the schema.
      changeCounts.set(this.#db, changes);
    }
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

  /** Ends whatever is open. Cannot fail: SQLite's rollback never does for good. */
  rollback(): void {
    this.#isRollingBack = true;
    try {
      this.#statements.resetUsed();
      if (!this.isAutocommit) this.execute('ROLLBACK');
    } finally {
      this.#isRollingBack = false;
    }
  }

  /** Back from its user. False: it carries traces and has to be closed. */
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

  // What SQLite asks while it works.

  /** Progress handler: non-zero stops the statement. */
  onProgress(): number {
    const reason = this.#isRollingBack ? null : (this.#user?.stopReason() ?? null);
    if (reason !== null) {
      this.#reasons.stop = reason;
      return 1;
    }
    // Elsewhere SQLite may be using memory that others' statements use as well.
    if (this.#isStepping) this.#user?.duringStep();
    return 0;
  }

  /** Authorizer: non-zero refuses to prepare. */
  onAuthorize(action: number, first: Pointer, second: Pointer): number {
    if (action === READ) return this.#onRead(first);
    if (this.#isOurs || !isJudged(action, this.role)) return 0;
    this.#asksPragma ||= action === PRAGMA;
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
    // SQLite prepares it anew in the middle of its run, too late to take away what is not for this client.
    this.#reasons.denial = {
      reason: `the schema has changed, and the statement now reads ${STATEMENTS_TABLE}: send it again`,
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

  pragma(name: string, argument: string | null): PragmaAnswer | null {
    if (this.#isOurs) return null;
    // Programs say it when they close. It may find that tables want an ANALYZE, which is not everybody's.
    if (name === 'optimize' && this.role !== 'schema') return { kind: 'value', column: '', value: null };
    this.#isForeignKeysSet ||= name === 'foreign_keys' && argument !== null;
    this.#pragmaAnswer =
      name === 'writable_schema'
        ? this.#dumpedTables.pragma(argument)
        : answerPragma(name, argument, this.settings);
    return this.#pragmaAnswer;
  }

  #open(): void {
    this.#db = openConnection(this.#env, this);
    if (this.#env.lib.c.sqlite3_extended_errcode(this.#db) !== 0) throw this.#error();
    this.execute(CONNECTION_SETTINGS);
    protectDatabase(this.#env.lib, this.#db);
    this.#isOurs = false;
  }

  /** `at`: a NUL-terminated string of `length` bytes. */
  #prepareAt(
    at: Pointer,
    length: number,
    sql: string | null,
  ): { readonly statement: PreparedStatement | null; readonly tail: Pointer } {
    this.#reasons.clear();
    this.#pragmaAnswer = null;
    this.#showsStatements = false;
    const { lib } = this.#env;
    // With its NUL: otherwise SQLite copies all that is left of a script for each statement, and holds its
    // limit against that.
    const prepare = (): number =>
      lib.c.sqlite3_prepare_v3(this.#db, at, length + 1, PREPARE_PERSISTENT, lib.out, lib.out + 4);
    let isEntry = false;
    const code = prepare();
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
      // What was asked meanwhile may have used the same memory.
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
    if (isEntry) this.#dumpedEntry = statement;
    if (this.#showsStatements) this.#statements.forgetOthers();
    if (this.#isForeignKeysSet) {
      this.#isForeignKeysSet = false;
      if (this.isAutocommit) this.#foreignKeys.noteSet(this.#db);
    }
    return { statement, tail };
  }

  /** `text` stands at `at`, and may go on after the statement. */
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
    assert(statement !== null, 'nothing to stand in for a statement');
    this.#columnChanges.set(statement, change);
    // That may have used the same memory.
    lib.heap.write(text, at, length, 'utf8');
    lib.heap[at + length] = 0;
    return { statement, tail: at + Buffer.byteLength(text.slice(0, change.end)) };
  }

  /** Of the PRAGMA that was just prepared; null: SQLite has answered it, or will. */
  #prepareAnswer(sql: string): PreparedStatement | null {
    const answer = DATA_VERSION.test(sql) ? this.#dataVersion() : this.#pragmaAnswer;
    if (answer?.kind !== 'value') return null;
    return this.#env.lib.withString(answeringSql(answer), (at, length) => this.#prepareAt(at, length, sql))
      .statement;
  }

  /**
   * Changes when others have committed, not with the client's own commits. SQLite counts for the connection,
   * whoever has had it; what changes from one LSN to the next is the same everywhere.
   */
  #dataVersion(): PragmaAnswer {
    const readPoint = this.file.lock === LOCK.none ? this.nextReadPoint() : this.file.readPoint;
    return { kind: 'value', column: 'data_version', value: readPoint - this.#writtenRecords };
  }

  /**
   * Has SQLite forget a schema that is not that of the next statement's read point (schema-versions.ts), or
   * not all of it.
   */
  #followSchema(): void {
    const isReading = this.file.lock !== LOCK.none;
    const isStale = this.#schema.isStale(isReading, () => this.nextReadPoint());
    if (!this.#dumpedTables.takeNews() && !isStale) return;
    this.#statements.forgetAll();
    // Takes no lock, in a transaction neither: its read point is still its own to choose.
    this.#asOurs(() => this.execute('PRAGMA writable_schema=RESET'));
    this.#schema.forgotten(isReading);
  }

  #error(): SqlFailure {
    return this.#reasons.failureOf(this.#db, () => this.#user?.stopReason() ?? null);
  }
}
