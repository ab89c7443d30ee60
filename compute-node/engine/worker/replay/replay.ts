/**
 * Moves a transaction from its snapshot to the newest state: rolls it back, runs its statements again under
 * the writer lock, and compares each result with the one that the client received. If all are equal, the
 * client cannot distinguish the transaction from one that held the lock from its start. What commits is
 * therefore an ordinary, serial SQLite transaction, except for its rowids and times (overtaking.ts).
 *
 * A replay never yields. The volume releases old page versions only between time slices, so the old snapshot
 * is still readable when a replay fails.
 */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { Column, SqlError, SqlValue } from '../../api.ts';
import type { StatementSuccess } from '../../worker-messages.ts';
import type { SchemaVersion } from '../handle/schema-versions.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import { asSqlFailure, failure } from '../sqlite/sql-errors.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { Concurrency } from '../../../features/concurrent/concurrency.ts';
import {
  hasOvertakenRowid,
  hasSameChanges,
  isOrderIrrelevant,
  overtakenTables,
  type Rerun,
} from '../../../features/concurrent/overtaking.ts';
import { isBelowNewest } from '../../../features/concurrent/reserved-rowids.ts';
import { isIdentical } from './row-changes.ts';
import {
  isRepeatableError,
  type Outcome,
  type RecordedStatement,
  type TransactionOwner,
  type Transcript,
} from './transcript.ts';

/**
 * Turns a concurrent transaction, whose connection has just obtained the writer lock, into an ordinary write
 * transaction. After a conflict, it throws and the transaction is gone.
 */
export function replayConcurrent(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
): void {
  const transcript = connection.endTranscript();
  if (transcript === null) return;
  // The counters must see every AUTOINCREMENT rowid that commits.
  const usesSequence = transcript.statements.some(({ reservation }) => reservation?.plan.key.isAutoincrement);
  if (handle.isWriting && handle.file.isNewest && !usesSequence) {
    // Without a replay, the times of the private run are the ones that commit.
    for (const { inputs } of transcript.statements) concurrency.inputs.notePublicTime(inputs.timeMs ?? 0);
    return;
  }

  if (!replayInOrder(concurrency, connection, handle, transcript, handle.schemaVersion))
    loseToConflict(concurrency, connection, handle);
}

/**
 * Continues a concurrent transaction that gave up its handle (handle-pool.ts) on another one, without the
 * writer lock. The newest state becomes its snapshot. After a conflict, it throws and the transaction is gone.
 */
export function resumeConcurrent(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
): void {
  const { transcript } = connection;
  if (transcript === null) return;
  transcript.attach(handle.file);
  const opening = openingWithoutLock(transcript);
  if (!replayInOrder(concurrency, connection, handle, transcript, transcript.suspendedAt, opening))
    loseToConflict(concurrency, connection, handle);
}

/**
 * Makes the newest state the snapshot of a concurrent transaction, which continues without the writer lock. After a
 * conflict, it throws and the transaction is gone.
 */
export function refreshConcurrent(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
): void {
  const opening = openingWithoutLock(transcript);
  if (!replayInOrder(concurrency, connection, handle, transcript, handle.schemaVersion, opening))
    loseToConflict(concurrency, connection, handle);
}

/**
 * Rebuilds a concurrent transaction that SQLite has rolled back because a miss interrupted a write. It keeps its
 * snapshot, unless only that write had taken one. If it throws, the transaction is gone.
 */
export function restoreConcurrent(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
  hadSnapshot: boolean,
): void {
  const { transcript } = connection;
  if (transcript === null) return;
  const opening = openingWithoutLock(transcript);
  if (hadSnapshot) replayAt(handle.file.readPoint, concurrency, connection, handle, transcript, opening);
  else if (replay(concurrency, handle, transcript, opening) === null)
    loseToConflict(concurrency, connection, handle);
}

function openingWithoutLock({ opening }: Transcript): string {
  return opening.replace('BEGIN IMMEDIATE', 'BEGIN');
}

/** Throws a conflict if an overtaken transaction, which continues after its replay, must not run `sql`. */
export function refuseOvertakenScan(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
  sql: string,
): void {
  const scanned = concurrency.scans.of(handle, sql, connection.hasChangedSchema);
  if (scanned.some((table) => connection.overtakenTables?.has(table)))
    loseToConflict(concurrency, connection, handle);
}

/** Replays a concurrent transaction that has run on `schema`. Returns true if its results match and its kept values do no harm. */
function replayInOrder(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
  schema: SchemaVersion | null,
  opening = transcript.opening,
): boolean {
  const hasNewSchema = schema !== concurrency.newestSchema;
  if (!transcript.isRepeatable || (transcript.dependsOnSchema && hasNewSchema)) return false;
  const isNewest = handle.isWriting && handle.file.isNewest;
  const latestTimeMs = isNewest ? 0 : concurrency.inputs.publicTime.latestMs;
  let reruns = replay(concurrency, handle, transcript, opening);
  if (reruns === null) return false;
  // No result shows what a new trigger, foreign key or query plan has added to a write.
  if (hasNewSchema && !hasSameChanges(handle, reruns)) return false;
  let tables = overtakenTables(reruns, latestTimeMs);
  if (tables !== null && !isOrderIrrelevant(concurrency.scans, handle, reruns, tables)) {
    if (reruns.some(hasOvertakenRowid)) return false;
    // Only the times are too old. Unless the client has seen them, the statements can read the clock again.
    for (const { inputs } of transcript.statements) inputs.timeMs = null;
    reruns = replay(concurrency, handle, transcript, opening);
    if (reruns === null || reruns.some(hasOvertakenRowid)) return false;
    tables = null;
  }
  for (const { recorded, changes } of reruns) recorded.changes = changes;
  connection.overtakenTables = tables;
  return true;
}

/** Returns true if `replayDeferred` may succeed. Statements are already prepared for the old schema. */
export function canReplayDeferred(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
): boolean {
  return connection.transcript?.isRepeatable === true && handle.schemaVersion === concurrency.newestSchema;
}

/**
 * Moves a deferred transaction that has only read to the newest state, if its reads are unchanged there.
 * Otherwise the transaction stays open on its snapshot. The connection must hold the writer lock.
 */
export function replayDeferred(
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
): void {
  const transcript = connection.endTranscript();
  if (transcript === null) return;
  const { readPoint } = handle.file;
  if (replay(concurrency, handle, transcript) !== null) return;
  // Replaying on the old snapshot restores the savepoints.
  replayAt(readPoint, concurrency, connection, handle, transcript);
}

/** Runs a statement again on the state of its first run. Returns true if it has the same results and changes. */
export function repeatsExactly(
  concurrency: Concurrency,
  handle: SqlHandle,
  recorded: RecordedStatement,
): boolean {
  const rerun = rerunOf(recorded);
  const { outcome } = recorded;
  return (
    matches(concurrency, handle, rerun) &&
    isIdentical(recorded.changes, rerun.changes, outcome.kind === 'ok' ? outcome.affectedRows : 0)
  );
}

function rerunOf(recorded: RecordedStatement): Rerun {
  return { recorded, changes: new Map(), isBelowNewest: false };
}

/** Puts the transaction back on its snapshot. If it throws, the transaction is gone. */
function replayAt(
  snapshot: Lsn,
  concurrency: Concurrency,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
  opening = transcript.opening,
): void {
  connection.givenReadPoint = snapshot;
  try {
    if (replay(concurrency, handle, transcript, opening) === null) {
      loseToConflict(concurrency, connection, handle);
    }
    handle.shareReadPoint();
  } finally {
    connection.givenReadPoint = null;
  }
}

/** Begins the transaction again and returns null if a result differs. If it throws, the transaction is gone. */
function replay(
  concurrency: Concurrency,
  handle: SqlHandle,
  transcript: Transcript,
  opening = transcript.opening,
): readonly Rerun[] | null {
  concurrency.replays += 1;
  try {
    handle.rollbackTransaction();
    if (transcript.start !== null) handle.restoreCounts(transcript.start);
    handle.beginAgain(opening, transcript.enforcesForeignKeys);
    const reruns = transcript.statements.map(rerunOf);
    const differing = reruns.findIndex((rerun) => !matches(concurrency, handle, rerun));
    if (differing < 0) return reruns;
    concurrency.contention.noteConflict(transcript, differing);
    return null;
  } catch (thrown) {
    handle.rollback();
    throw thrown;
  }
}

function matches(concurrency: Concurrency, handle: SqlHandle, rerun: Rerun): boolean {
  const { request, reservation, inputs, rows, outcome } = rerun.recorded;
  let statement: PreparedStatement | null = null;
  let count = 0;
  try {
    statement = handle.prepare(request.sql);
    if (reservation !== null) {
      if (!concurrency.rowids.claim(handle, statement, request.sql, reservation)) return false;
      rerun.isBelowNewest = isBelowNewest(handle, reservation);
      // A transaction that was suspended may continue on a handle that has never reserved a rowid.
      concurrency.inputs.defineRowidFunction(handle);
      const original = statement;
      statement = handle.prepare(reservation.plan.sql);
      handle.finish(original);
    }
    statement.bind(request);
    inputs.seedings = 0;
    while (concurrency.inputs.step(handle, statement, inputs, rerun.changes)) {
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
function loseToConflict(concurrency: Concurrency, connection: TransactionOwner, handle: SqlHandle): never {
  handle.rollback();
  concurrency.conflicts += 1;
  // The message names the extended code, because libSQL's clients drop that field.
  connection.lost = failure(
    'SQLITE_BUSY',
    'database is locked: another transaction has changed a result of this one (SQLITE_BUSY_SNAPSHOT), so this one was rolled back',
    { extendedCode: 'SQLITE_BUSY_SNAPSHOT', nextStep: 'send ROLLBACK, then retry the transaction' },
  );
  throw connection.lost;
}
