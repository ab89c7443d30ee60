/**
 * Moves a transaction from its snapshot to the newest state: rolls it back, runs its statements again under
 * the writer lock, and compares each result with the one that the client received. If all are equal, the
 * client cannot distinguish the transaction from one that held the lock from its start.
 *
 * A replay never yields. The volume releases old page versions only between time slices, so the old snapshot
 * is still readable when a replay fails.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { Column, SqlError, SqlValue } from '../../api.ts';
import type { StatementSuccess } from '../../worker-messages.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import { asSqlFailure, failure } from '../sqlite/sql-errors.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import { isIdentical } from './row-changes.ts';
import {
  isRepeatableError,
  type Outcome,
  type RecordedStatement,
  type Rerun,
  type TransactionOwner,
  type Transcript,
} from './transcript.ts';
import type { Replays } from './replays.ts';

/** Returns true if `replayDeferred` may succeed. Statements are already prepared for the old schema. */
export function canReplayDeferred(
  replays: Replays,
  connection: TransactionOwner,
  handle: SqlHandle,
): boolean {
  return connection.transcript?.isRepeatable === true && handle.schemaVersion === replays.newestSchema;
}

/**
 * Moves a deferred transaction that has only read to the newest state, if its reads are unchanged there.
 * Otherwise the transaction stays open on its snapshot. The connection must hold the writer lock.
 */
export function replayDeferred(replays: Replays, connection: TransactionOwner, handle: SqlHandle): void {
  const transcript = connection.endTranscript();
  if (transcript === null) return;
  const { readPoint } = handle.file;
  if (replay(replays, handle, transcript) !== null) return;
  // Replaying on the old snapshot restores the savepoints.
  replayAt(readPoint, replays, connection, handle, transcript);
}

/** Runs a statement again on the state of its first run. Returns true if it has the same results and changes. */
export function repeatsExactly(replays: Replays, handle: SqlHandle, recorded: RecordedStatement): boolean {
  const rerun = rerunOf(recorded);
  const { outcome } = recorded;
  return (
    matches(replays, handle, rerun) &&
    isIdentical(recorded.changes, rerun.changes, outcome.kind === 'ok' ? outcome.affectedRows : 0)
  );
}

function rerunOf(recorded: RecordedStatement): Rerun {
  return { recorded, changes: new Map(), isBelowNewest: false };
}

/** Puts the transaction back on its snapshot. If it throws, the transaction is gone. */
export function replayAt(
  snapshot: Lsn,
  replays: Replays,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
  opening = transcript.opening,
): void {
  connection.givenReadPoint = snapshot;
  try {
    if (replay(replays, handle, transcript, opening) === null) {
      loseToConflict(replays, connection, handle);
    }
    handle.shareReadPoint();
  } finally {
    connection.givenReadPoint = null;
  }
}

/** Begins the transaction again and returns null if a result differs. If it throws, the transaction is gone. */
export function replay(
  replays: Replays,
  handle: SqlHandle,
  transcript: Transcript,
  opening = transcript.opening,
): readonly Rerun[] | null {
  replays.count += 1;
  try {
    handle.rollbackTransaction();
    if (transcript.start !== null) handle.restoreCounts(transcript.start);
    handle.beginAgain(opening, transcript.enforcesForeignKeys);
    const reruns = transcript.statements.map(rerunOf);
    const differing = reruns.findIndex((rerun) => !matches(replays, handle, rerun));
    if (differing < 0) return reruns;
    replays.concurrency?.noteConflict(transcript, differing);
    return null;
  } catch (thrown) {
    handle.rollback();
    throw thrown;
  }
}

function matches(replays: Replays, handle: SqlHandle, rerun: Rerun): boolean {
  const { request, reservation, inputs, rows, outcome } = rerun.recorded;
  let statement: PreparedStatement | null = null;
  let count = 0;
  try {
    statement = handle.prepare(request.sql);
    if (reservation !== null) {
      if (replays.concurrency?.claim(handle, statement, rerun, reservation) !== true) return false;
      const original = statement;
      statement = handle.prepare(reservation.sql);
      handle.finish(original);
    }
    statement.bind(request);
    inputs.seedings = 0;
    while (replays.inputs.step(handle, statement, inputs, rerun.changes)) {
      if (!request.wantRows) continue;
      if (!isSameRow(statement.row(), rows[count])) return false;
      count += 1;
    }
    return count === rows.length && isSameSuccess(outcomeOf(handle, statement), outcome);
  } catch (thrown) {
    const { error } = asSqlFailure(thrown);
    if (!isRepeatableError(error)) throw thrown;
    // With ON CONFLICT ROLLBACK, the same error may have ended the transaction this time.
    return count === rows.length && isSameError(error, outcome) && !handle.isAutocommit;
  } finally {
    if (statement !== null) handle.finish(statement);
  }
}

/** Returns what the client learns, besides the rows, from a statement that has just succeeded. */
export function outcomeOf(handle: SqlHandle, statement: PreparedStatement): StatementSuccess {
  return {
    kind: 'ok',
    columns: statement.columns(),
    affectedRows: statement.changesRows ? handle.changes : 0,
    lastInsertRowid: handle.lastInsertRowid,
  };
}

function isSameSuccess(now: StatementSuccess, before: Outcome): boolean {
  return (
    before.kind === 'ok' &&
    now.affectedRows === before.affectedRows &&
    now.lastInsertRowid === before.lastInsertRowid &&
    isSameColumns(now.columns, before.columns)
  );
}

function isSameError(now: SqlError, before: Outcome): boolean {
  if (before.kind !== 'error') return false;
  return now.message === before.error.message && now.extendedCode === before.error.extendedCode;
}

function isSameColumns(now: readonly Column[], before: readonly Column[]): boolean {
  return (
    now.length === before.length &&
    now.every(
      ({ name, declaredType }, i) => name === before[i]?.name && declaredType === before[i].declaredType,
    )
  );
}

function isSameRow(now: readonly SqlValue[], before: readonly SqlValue[] | undefined): boolean {
  return now.length === before?.length && now.every((value, i) => isSameValue(value, before[i]));
}

function isSameValue(now: SqlValue, before: SqlValue | undefined): boolean {
  if (now instanceof Uint8Array && before instanceof Uint8Array) return Buffer.compare(now, before) === 0;
  return Object.is(now, before);
}

/** Rolls back and throws. The client may have queued statements for the transaction, so they are refused. */
export function loseToConflict(replays: Replays, connection: TransactionOwner, handle: SqlHandle): never {
  handle.rollback();
  replays.conflicts += 1;
  // The message names the extended code, because libSQL's clients drop that field.
  connection.lost = failure(
    'SQLITE_BUSY',
    'database is locked: another transaction has changed a result of this one (SQLITE_BUSY_SNAPSHOT), so this one was rolled back',
    { extendedCode: 'SQLITE_BUSY_SNAPSHOT', nextStep: 'send ROLLBACK, then retry the transaction' },
  );
  throw connection.lost;
}
