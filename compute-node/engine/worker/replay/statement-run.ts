/**
 * Runs a statement that needs more than SQLite's `step`: one that is recorded in its transaction's
 * transcript, or an INSERT that must avoid the rowids of concurrent transactions.
 */
import type { SqlValue, Statement } from '../../api.ts';
import type { RowChanges } from '../../worker-messages.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import { asSqlFailure, PAGE_WANTED, TIME_SLICE_EXCEEDED } from '../sqlite/sql-errors.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { outcomeOf } from './replay.ts';
import { StatementInputs } from './statement-inputs.ts';
import type { Outcome, Reservation, TransactionOwner } from './transcript.ts';
import type { Replays } from './replays.ts';

export class StatementRun {
  /** The statement to step: the client's own, or its rewritten form with reserved rowids. */
  readonly statement: PreparedStatement;
  readonly #replays: Replays;
  readonly #connection: TransactionOwner;
  readonly #handle: SqlHandle;
  readonly #request: Statement;
  readonly #reservation: Reservation | null = null;
  readonly #inputs = new StatementInputs();
  readonly #changes: RowChanges = new Map();

  /** The caller must call `finish`. */
  constructor(
    replays: Replays,
    connection: TransactionOwner,
    handle: SqlHandle,
    prepared: PreparedStatement,
    request: Statement,
  ) {
    this.#replays = replays;
    this.#connection = connection;
    this.#handle = handle;
    this.#request = request;
    const reservation = mayReserve(replays, connection, prepared)
      ? (replays.concurrency?.reserve(handle, prepared, request) ?? null)
      : null;
    const rewritten = reservation === null ? null : this.#prepare(reservation);
    this.statement = rewritten ?? prepared;
    if (reservation !== null && rewritten !== null) {
      this.#reservation = reservation;
      this.#inputs.firstRowid = reservation.first;
    }
    connection.transcript?.beginStatement(request);
  }

  /** Returns false for nearly every statement of a volume without concurrent transactions. */
  static isNeeded(replays: Replays, connection: TransactionOwner, prepared: PreparedStatement): boolean {
    const { transcript } = connection;
    if (transcript === null) return mayReserve(replays, connection, prepared);
    // BEGIN fails inside a transaction whatever the data is, and the other two end the transaction.
    const { kind } = prepared;
    return kind !== 'begin' && kind !== 'begin-readonly' && kind !== 'commit' && kind !== 'rollback';
  }

  step(): boolean {
    const changes = this.#handle.file.isPrivate ? this.#changes : null;
    return this.#replays.inputs.step(this.#handle, this.statement, this.#inputs, changes);
  }

  /** Throws TIME_SLICE_EXCEEDED if a concurrent transaction has exceeded a limit. */
  addRow(row: readonly SqlValue[]): void {
    this.#connection.transcript?.addRow(row);
    this.#checkLimits();
  }

  /** Throws TIME_SLICE_EXCEEDED if a concurrent transaction has exceeded a limit. */
  succeed(): void {
    if (this.#connection.transcript?.mustStop === true) {
      // The statement will run again, so its changes must be undone. The replay restores the earlier ones.
      if (!this.statement.isQuery) this.#handle.rollbackTransaction();
      throw TIME_SLICE_EXCEEDED;
    }
    this.#checkLimits();
    const outcome = outcomeOf(this.#handle, this.statement);
    // SQLite takes no snapshot for the time or a query plan, but later reads must agree with them.
    if (this.#handle.file.isPrivate && (this.#inputs.timeMs !== null || this.statement.isExplain))
      this.#handle.shareReadPoint();
    this.#record(outcome);
  }

  fail(thrown: unknown): void {
    const { transcript } = this.#connection;
    if (thrown === TIME_SLICE_EXCEEDED || thrown === PAGE_WANTED) transcript?.discardStatement();
    else this.#record({ kind: 'error', error: asSqlFailure(thrown).error });
    if (thrown === PAGE_WANTED && this.#reservation !== null)
      this.#replays.concurrency?.giveBack(this.#reservation);
    if (transcript?.isConcurrent === false) this.#checkLimits();
  }

  finish(): void {
    if (this.#reservation !== null) this.#handle.finish(this.statement);
  }

  #checkLimits(): void {
    const { transcript } = this.#connection;
    if (transcript?.isOverLimit !== true) return;
    if (transcript.isConcurrent) throw TIME_SLICE_EXCEEDED;
    this.#connection.endTranscript();
  }

  #record(outcome: Outcome): void {
    this.#connection.transcript?.endStatement({
      request: this.#request,
      inputs: this.#inputs,
      reservation: this.#reservation,
      changes: this.#changes,
      outcome,
    });
  }

  /** Returns null if the rewritten statement exceeds one of SQLite's limits, such as the length of SQL. */
  #prepare({ sql }: Reservation): PreparedStatement | null {
    const handle = this.#handle;
    let statement: PreparedStatement | null = null;
    try {
      statement = handle.prepare(sql);
      statement.bind(this.#request);
      return statement;
    } catch (thrown) {
      if (statement !== null) handle.finish(statement);
      const { code } = asSqlFailure(thrown).error;
      if (code === 'SQLITE_ERROR' || code === 'SQLITE_TOOBIG') return null;
      throw thrown;
    }
  }
}

/** The counters know only the committed schema, so a transaction that has changed it reserves nothing. */
function mayReserve(replays: Replays, connection: TransactionOwner, prepared: PreparedStatement): boolean {
  return (
    replays.concurrency?.isActive === true &&
    prepared.changesRows &&
    !connection.readonly &&
    !connection.hasChangedSchema
  );
}
