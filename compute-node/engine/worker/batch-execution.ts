/**
 * Runs one client request ("program": a batch of steps, a script or a describe) on a connection. Everything
 * that must not happen inside SQLite happens here, between its steps: waiting for the writer lock, a writable
 * volume or a slow client, and yielding to other connections.
 *
 * 1. A statement that may write holds the writer lock before SQLite takes SHARED, so it sees the newest MTR.
 *    It never waits in xLock.
 * 2. A transaction whose snapshot is older than the newest commit cannot write (SQLITE_BUSY_SNAPSHOT), as in
 *    SQLite's WAL mode.
 * 3. The rows that a writing autocommit statement returns are posted after its commit, not while it runs.
 * 4. A read that takes too long here restarts in a reader thread at the same read point, and none of its
 *    output is posted here. The batch waits for it and keeps its connection, transaction and position.
 * 5. In the middle of another batch's statement, only small, bounded work may run: beginning or ending a
 *    transaction, and offloading a read. Everything else waits.
 * 6. When a failure rolls back the whole transaction, statements are refused until the client ends it. The
 *    exception is a rollback that the SQL asked for, unless a client library manages the transaction.
 */
import { assertNever } from '../../../src/base/assert.ts';
import { MIB } from '../../../src/base/limits.ts';
import type {
  ChangesetOutcome,
  ConflictPolicy,
  EngineLimits,
  SqlFailure,
  Statement,
  StatementDescription,
  Step,
} from '../api.ts';
import type { OffloadedRead, BatchSource, ReadOutcome } from '../worker-messages.ts';
import { holds, type StepOutcome } from './conditions.ts';
import { type Connection, OUTLASTED, type ReadSource } from './connection.ts';
import { beginsForLibrary, endsLater, isLoneBegin } from './library-transactions.ts';
import { type OffloadEnvironment, type Offloading, offload } from './offloading.ts';
import { Output } from './output.ts';
import { ReadClock } from './read-clock.ts';
import type { Wait, Wake, Work } from './scheduler.ts';
import { asSqlFailure, failure } from './sqlite/sql-errors.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import {
  changesExistingRows,
  isTransactionKeyword,
  kindOf,
  looksLikeRead,
  type StatementKind,
} from '../sql/text.ts';
import type { PreparedStatement } from './sqlite/statement.ts';
import { TimeSlice, type TimeSliceEnvironment } from './time-slice.ts';
import { UseMeter } from './vfs/use-meter.ts';
import { WritePermission, type WriteEnvironment } from './write-permission.ts';

/** The number of rows between checks of the clock. */
const ROWS_PER_LOOK = 32;
/** The result limit for a writing autocommit statement, whose rows are buffered until it commits. */
const MAX_RETURNED_BYTES = 32 * MIB;
/** A read that can still be offloaded buffers its output, and is offloaded when it exceeds this size. */
const MAX_HELD_BACK_BYTES = MIB;
const NO_ARGUMENTS: Pick<Statement, 'args' | 'namedArgs'> = { args: [], namedArgs: [] };

export interface BatchEnvironment extends TimeSliceEnvironment, WriteEnvironment, OffloadEnvironment {
  readonly limits: EngineLimits;
  countStatement(): void;
  /** The state for offloading long reads, or null if there are no reader threads to offload to. */
  readonly offloading: Offloading | null;
}

export class BatchExecution {
  readonly run: number;
  readonly output: Output;
  isCancelled = false;
  readonly #env: BatchEnvironment;
  readonly #connection: Connection;
  readonly #source: BatchSource | ReadSource;
  readonly #timeSlice: TimeSlice;
  /** True if the current statement has made an MTR. */
  #commits = false;
  /** Measures the current statement or script. It is null until SQLite has prepared the statement. */
  #meter: UseMeter | null = null;

  constructor(env: BatchEnvironment, connection: Connection, run: number, source: BatchSource | ReadSource) {
    this.#env = env;
    this.#connection = connection;
    this.run = run;
    this.#source = source;
    this.output = new Output(env.post, connection.id, run);
    this.#timeSlice = new TimeSlice(env, connection);
  }

  *work(): Work {
    this.#timeSlice.begin();
    let error: SqlFailure | null = null;
    let description: StatementDescription | null = null;
    let changeset: ChangesetOutcome | null = null;
    const source = this.#source;
    if (this.#connection.openedBy === 'lone-begin')
      this.#connection.openedBy = source.kind === 'script' ? 'library' : 'sql';
    try {
      if (source.kind !== 'steps') yield* this.#timeSlice.untilFree();
      switch (source.kind) {
        case 'steps':
          yield* this.#steps(source.steps);
          break;
        case 'script':
          yield* this.#script(source.sql);
          break;
        case 'describe':
          description = this.#describe(source.sql);
          break;
        case 'read':
          yield* this.#read(source.read);
          return;
        case 'changeset':
          changeset = this.#applyChangeset(source.changeset, source.policy);
          break;
        default:
          assertNever(source, 'program');
      }
    } catch (thrown) {
      error = asSqlFailure(thrown);
      this.output.touch();
      // Preparing a statement reads the schema, and a failed read can roll back the transaction.
      this.#connection.lost ??= this.#rollbackBy('other', error);
      this.#afterStatement();
    }
    const { shownLsn, seenLsn } = this.#connection;
    const done = {
      isAutocommit: this.#connection.isAutocommit,
      holdsWriterLock: this.#connection.holdsWriterLock(),
      hasState: this.#connection.hasState,
      ...(this.#connection.lost === null ? null : { isLost: true }),
      error: error?.error ?? null,
      ...(source.kind === 'script' && this.#meter !== null ? { use: this.#meter.use } : null),
      description,
      changeset,
    };
    this.output.post(shownLsn, done, seenLsn);
  }

  *#steps(steps: readonly Step[]): Work {
    const connection = this.#connection;
    const outcomes: StepOutcome[] = [];
    let hasBegun = false;
    // In the batch that began the transaction, the steps' own conditions decide what runs after its rollback.
    let lostAfterBatch: SqlFailure | null = null;
    for (let i = 0; i < steps.length; i += 1) {
      const { statement, condition } = steps[i] as Step;
      yield* this.#postFullPiece();
      if (condition !== null && !holds(condition, outcomes, () => this.#isAutocommitFor(statement.sql))) {
        this.output.event({ kind: 'step-skipped', step: i });
        outcomes.push('skipped');
        continue;
      }
      const wasAutocommit = connection.isAutocommit;
      if (lostAfterBatch !== null && kindOf(statement.sql) === 'rollback') lostAfterBatch = null;
      try {
        outcomes.push((yield* this.#step(i, statement)) ? 'ok' : 'error');
        if (wasAutocommit && !connection.isAutocommit) {
          hasBegun = true;
          lostAfterBatch = null;
          if (beginsForLibrary(steps, i)) connection.openedBy = 'library';
          else if (isLoneBegin(steps)) connection.openedBy = 'lone-begin';
        }
      } catch (thrown) {
        this.#serializeError(i, thrown);
        outcomes.push('error');
        const failed = asSqlFailure(thrown);
        const lost = this.#rollbackBy(kindOf(statement.sql), failed);
        if (!hasBegun || !isRequested(failed)) connection.lost ??= lost;
        else if (lost !== null && !endsLater(steps, i)) lostAfterBatch = lost;
      } finally {
        this.#afterStatement();
      }
      const isLast = i === steps.length - 1;
      if (!isLast && this.#timeSlice.isSliceOver) yield* this.#timeSlice.letOthersRun();
    }
    connection.lost ??= lostAfterBatch;
  }

  /** A ROLLBACK that is conditional on an open transaction also ends a lost one. */
  #isAutocommitFor(sql: string): boolean {
    const { isAutocommit, lost } = this.#connection;
    return isAutocommit && (lost === null || kindOf(sql) !== 'rollback');
  }

  #serializeError(step: number, thrown: unknown): void {
    const { error } = asSqlFailure(thrown);
    this.output.event({
      kind: 'step-error',
      step,
      error,
      ...(this.#meter === null ? null : { use: this.#meter.use }),
    });
  }

  /** Posts a full piece between steps. If the batch must stop, the next step reports that. */
  *#postFullPiece(): Work {
    if (!this.output.isPieceFull) return;
    this.output.post(this.#connection.shownLsn, null);
    while (this.output.mustWait && this.#connection.stopReason() === null) {
      yield* this.#timeSlice.waitInAnyCase(this.#connection.transactionDeadlineMs);
    }
  }

  /** Runs one step. Returns false if it failed in a reader thread, which has sent the error already. */
  *#step(index: number, statement: Statement): Generator<Wait, boolean, Wake> {
    const { sql } = statement;
    this.#meter = null;
    this.#env.countStatement();
    this.#refuseStopped(sql);
    if (this.#isReportedAsLost(sql)) {
      this.output.event({ kind: 'step-begin', step: index, columns: [] });
      this.output.event({ ...NOTHING_DONE, step: index, durationMs: 0 });
      return true;
    }
    const { offloading } = this.#env;
    const isOthersTurn = this.#env.isNested();
    if (isOthersTurn && !looksLikeRead(sql) && !isTransactionKeyword(sql)) yield* this.#timeSlice.untilFree();
    const handle = this.#handle();
    if (offloading === null) {
      yield* this.#runHere(index, statement, handle, false);
      return true;
    }
    const isLong = offloading.longReads.has(sql, this.#env.nowMs());
    if ((isLong || isOthersTurn) && looksLikeRead(sql)) {
      if (!handle.hasOwnView) {
        const outcome = yield* this.#runElsewhere(index, statement, handle, offloading, isLong);
        if (outcome !== 'returned') return outcome === 'ok';
      }
      yield* this.#timeSlice.untilFree();
    } else if (handle.hasOwnView) {
      yield* this.#timeSlice.untilFree();
    }
    this.output.mark();
    try {
      yield* this.#runHere(index, statement, handle, true);
      return true;
    } catch (thrown) {
      if (thrown !== OUTLASTED) throw thrown;
      this.output.takeBack();
    }
    return (yield* this.#runElsewhere(index, statement, handle, offloading, true)) === 'ok';
  }

  /** Runs a read in a reader thread, or here if the reader refuses it. */
  *#runElsewhere(
    step: number,
    statement: Statement,
    handle: SqlHandle,
    offloading: Offloading,
    isLong: boolean,
  ): Generator<Wait, ReadOutcome, Wake> {
    if (!this.output.isEmpty) this.output.post(handle.shownLsn, null);
    const read = { run: this.run, step, statement, isLong };
    const outcome = yield* offload(this.#env, offloading, this.#connection, handle, this.#timeSlice, read);
    if (outcome === 'refused') {
      yield* this.#timeSlice.untilFree();
      yield* this.#runHere(step, statement, handle, false);
      return 'ok';
    }
    // Continuing after the error also reveals state, so the output needs confirmation.
    if (outcome === 'error') this.output.touch();
    return outcome;
  }

  /** Runs, in a reader thread, a read that the writer thread has offloaded. */
  *#read({ connection, run, step, statement }: OffloadedRead): Work {
    const clock = new ReadClock(this.#env);
    let outcome: ReadOutcome = 'ok';
    try {
      this.#refuseStopped(statement.sql);
      const handle = this.#handle();
      if (handle.isPlainQuery(statement.sql)) yield* this.#runHere(step, statement, handle, false);
      else outcome = 'refused';
    } catch (thrown) {
      outcome = 'error';
      this.#serializeError(step, thrown);
    }
    this.#afterStatement();
    if (!this.output.isEmpty) this.output.post(this.#connection.shownLsn, null);
    this.#env.post({ kind: 'read-ended', connection, run, outcome, tookMs: clock.ms });
  }

  /** Runs a statement in this thread. With `mayLeave`, a long read may throw OUTLASTED instead. */
  *#runHere(
    index: number,
    { sql, args, namedArgs, wantRows, hasExactText = false }: Statement,
    handle: SqlHandle,
    mayLeave: boolean,
  ): Work {
    const startMs = this.#env.nowMs();
    const meter = new UseMeter(handle.file.taken);
    const statement = handle.prepare(sql);
    this.#meter = meter;
    try {
      const before = handle.totalChanges;
      const commitBefore = handle.lastCommit;
      statement.bind({ args, namedArgs, hasExactText });
      const begin = (): void =>
        this.output.event({ kind: 'step-begin', step: index, columns: statement.columns() });
      const rows = yield* this.#execute(handle, statement, { wantRows, mayLeave, begin });
      const isDml = statement.kind === 'dml' && !statement.isReadonly && !statement.isExplain;
      this.output.event({
        kind: 'step-end',
        step: index,
        affectedRows: isDml ? handle.changes : 0,
        lastInsertRowid: handle.lastInsertRowid,
        rowsRead: statement.rowsRead(rows, isDml && changesExistingRows(sql) ? handle.changes : 0),
        rowsWritten: Number(handle.totalChanges - before),
        durationMs: this.#env.nowMs() - startMs,
        ...(handle.lastCommit === commitBefore ? null : { commitLsn: handle.lastCommit }),
        ...(meter.isNothing ? null : { use: meter.use }),
      });
    } finally {
      handle.finish(statement);
    }
  }

  *#script(sql: string): Work {
    const handle = this.#handle();
    this.#meter = new UseMeter(handle.file.taken);
    const self = this;
    let isAnswered = this.#isReportedAsLost(sql);
    yield* handle.script(sql, function* (statement: PreparedStatement): Work {
      self.#env.countStatement();
      if (isAnswered) {
        isAnswered = false;
        return;
      }
      try {
        // The transaction's time may have run out after the previous statement.
        if (self.#connection.lost !== null) throw self.#connection.lost;
        self.#refuseStopped('');
        statement.bind(NO_ARGUMENTS);
        yield* self.#execute(handle, statement, { wantRows: false, mayLeave: false, begin: () => {} });
      } catch (thrown) {
        self.#connection.lost ??= self.#rollbackBy(statement.kind, asSqlFailure(thrown));
        throw thrown;
      } finally {
        self.output.touch();
        // Reset before `#afterStatement` checks the locks, because an active statement still holds its own.
        statement.reset();
        self.#afterStatement();
        self.#setReadMode(handle, false);
      }
      if (self.#timeSlice.isSliceOver) yield* self.#timeSlice.yieldTurn();
    });
  }

  #describe(sql: string): StatementDescription {
    const handle = this.#handle();
    const statement = handle.prepareAgain(sql);
    try {
      return {
        parameters: statement.parameters.map((name) => ({ name })),
        columns: statement.columns(),
        isExplain: statement.isExplain,
        isReadonly: statement.isReadonly && statement.kind !== 'schema',
      };
    } finally {
      this.output.touch();
      handle.finish(statement);
      this.#afterStatement();
    }
  }

  /** Applies a changeset. The transaction obtained the writer lock and a writable volume when it began. */
  #applyChangeset(changeset: Uint8Array, policy: ConflictPolicy): ChangesetOutcome {
    const handle = this.#handle();
    if (handle.isAutocommit || !this.#connection.holdsWriterLock()) {
      throw failure('SQLITE_MISUSE', 'a changeset must be applied in a write transaction');
    }
    this.#timeSlice.startClock(false);
    try {
      this.#refuseStopped('');
      return handle.applyChangeset(changeset, policy);
    } finally {
      this.output.touch();
      this.#timeSlice.stopClock();
      this.#afterStatement();
    }
  }

  /** Allows only ROLLBACK after an interrupt. Short statements would finish without ever checking for one. */
  #refuseStopped(sql: string): void {
    const reason = this.#connection.stopReason();
    if (reason !== null && (sql === '' || kindOf(sql) !== 'rollback')) throw reason;
  }

  /** Returns the connection's handle, with the read mode of a plain read. */
  #handle(): SqlHandle {
    const handle = this.#connection.handle();
    this.#setReadMode(handle, false);
    return handle;
  }

  #setReadMode(handle: SqlHandle, writes: boolean): void {
    const inTransaction = !handle.isAutocommit && !this.#connection.isReadonlyTransaction;
    handle.setReadMode(writes || inTransaction ? 'head' : 'durable');
  }

  /** Steps a statement to completion and returns its row count. */
  *#execute(
    handle: SqlHandle,
    statement: PreparedStatement,
    how: { readonly wantRows: boolean; readonly mayLeave: boolean; readonly begin: () => void },
  ): Generator<Wait, number, Wake> {
    const { wantRows, mayLeave, begin } = how;
    const { isReadonly, isExplain, kind } = statement;
    const mayWrite = !isExplain && (!isReadonly || kind === 'schema');
    const isAutocommit = handle.isAutocommit;
    if (mayWrite) {
      const permission = new WritePermission(this.#env, this.#connection, this.#timeSlice, this.#meter);
      yield* permission.obtain(handle, statement);
    }
    this.#setReadMode(handle, mayWrite);
    const isPatient = mayLeave && !mayWrite && statement.isQuery && !handle.hasOwnView;
    this.#timeSlice.startClock(isPatient);
    const heldBack = this.output.bytes;
    const commitBefore = handle.lastCommit;
    let rows = 0;
    let isBetweenRows = false;
    if (kind === 'vacuum') handle.setVacuuming(true);
    try {
      let hasRow = handle.step(statement);
      begin();
      while (hasRow) {
        isBetweenRows = true;
        rows += 1;
        if (wantRows) this.output.row(statement.row());
        if (isPatient) {
          if (this.output.bytes - heldBack > MAX_HELD_BACK_BYTES) throw OUTLASTED;
        } else if (mayWrite && isAutocommit) this.#refuseLargeReturn();
        else if (this.output.isPieceFull) yield* this.#postPiece(handle);
        if (rows % ROWS_PER_LOOK === 0 && this.#timeSlice.isSliceOver) yield* this.#timeSlice.yieldTurn();
        isBetweenRows = false;
        hasRow = handle.step(statement);
      }
    } catch (thrown) {
      // The statement wrote before its first row, and a mere reset would keep those writes.
      if (mayWrite && isBetweenRows) handle.abort(statement);
      throw thrown;
    } finally {
      if (kind === 'vacuum') handle.setVacuuming(false);
      this.#timeSlice.stopClock();
    }
    if (kind === 'begin-readonly') this.#connection.isReadonlyTransaction = true;
    if (handle.lastCommit !== commitBefore) this.#commits = true;
    return rows;
  }

  /**
   * Applies invariant 6 to a statement that has just failed. Returns the error for the statements that
   * follow, or null if they may run. Call it before `#afterStatement`, which forgets the transaction.
   */
  #rollbackBy(kind: StatementKind, failed: SqlFailure): SqlFailure | null {
    const { transactionSinceMs, isAutocommit, openedBy } = this.#connection;
    if (transactionSinceMs === null || !isAutocommit || kind === 'commit') return null;
    if (isRequested(failed) && openedBy !== 'library') return null;
    const { code, message } = failed.error;
    return failure(
      code === 'TRANSACTION_TIMEOUT' ? code : 'TRANSACTION_LOST',
      `the transaction was rolled back because a statement failed (${message}); none of its changes were saved: send ROLLBACK, then retry the transaction`,
    );
  }

  #refuseLargeReturn(): void {
    if (this.output.bytes <= MAX_RETURNED_BYTES) return;
    throw failure(
      'SQLITE_TOOBIG',
      `the statement returns more than ${MAX_RETURNED_BYTES} bytes, which must be buffered until it commits; nothing was changed. Run it in a transaction, or without RETURNING`,
    );
  }

  *#postPiece(handle: SqlHandle): Work {
    this.output.post(handle.shownLsn, null);
    while (this.output.mustWait) yield* this.#timeSlice.wait(null);
  }

  #afterStatement(): void {
    const connection = this.#connection;
    if (this.#commits) this.output.cover();
    this.#commits = false;
    connection.settle(this.#env.limits.transactionTimeoutMs);
    const deadlineMs = connection.transactionDeadlineMs;
    if (deadlineMs !== null && this.#env.nowMs() >= deadlineMs) loseTransaction(connection, this.#env.limits);
  }

  /**
   * Refuses statements after the engine has rolled back the client's transaction, because they were meant for
   * it. This lasts until the client ends or begins a transaction. Returns true for a ROLLBACK, which has
   * nothing left to do.
   */
  #isReportedAsLost(sql: string): boolean {
    const { lost } = this.#connection;
    if (lost === null) return false;
    const kind = kindOf(sql);
    if (kind === 'rollback' || kind === 'begin' || kind === 'begin-readonly') {
      this.#connection.lost = null;
      return kind === 'rollback';
    }
    if (kind === 'commit') this.#connection.lost = null;
    throw lost;
  }
}

/**
 * Returns true if the SQL requested a rollback. A constraint rolls back the transaction only by
 * `RAISE(ROLLBACK)`, `OR ROLLBACK` or `ON CONFLICT ROLLBACK`.
 */
function isRequested({ error }: SqlFailure): boolean {
  return error.code === 'SQLITE_CONSTRAINT';
}

const NOTHING_DONE = {
  kind: 'step-end',
  affectedRows: 0,
  lastInsertRowid: 0n,
  rowsRead: 0,
  rowsWritten: 0,
} as const;

/** Rolls back a transaction that has timed out, and records the error for the client's next statement. */
export function loseTransaction(connection: Connection, limits: EngineLimits): void {
  connection.openHandle?.rollback();
  connection.lost = failure(
    'TRANSACTION_TIMEOUT',
    `the transaction was open for more than ${limits.transactionTimeoutMs} ms and was rolled back; none of its changes were saved: send ROLLBACK, then retry the transaction`,
  );
  connection.settle(limits.transactionTimeoutMs);
}
