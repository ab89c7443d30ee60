/**
 * The replays of a concurrent transaction (engine/worker/replay/replay.ts). What commits is an ordinary, serial SQLite
 * transaction, except for its rowids and times (overtaking.ts).
 */
import type { SchemaVersion } from '../../engine/worker/handle/schema-versions.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { hasOvertakenRowid, hasSameChanges, isOrderIrrelevant, overtakenTables } from './overtaking.ts';
import type { TransactionOwner, Transcript } from '../../engine/worker/replay/transcript.ts';
import { loseToConflict, replay, replayAt } from '../../engine/worker/replay/replay.ts';
import type { Replays } from '../../engine/worker/replay/replays.ts';
import type { TableScans } from './table-scans.ts';

export interface ReplayEnvironment {
  readonly replays: Replays;
  readonly scans: TableScans;
}

/**
 * Turns a concurrent transaction, whose connection has just obtained the writer lock, into an ordinary write
 * transaction. After a conflict, it throws and the transaction is gone.
 */
export function replayConcurrent(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
): void {
  const transcript = connection.endTranscript();
  if (transcript === null) return;
  // The counters must see every AUTOINCREMENT rowid that commits.
  const usesSequence = transcript.statements.some(({ reservation }) => reservation?.plan.key.isAutoincrement);
  if (handle.isWriting && handle.file.isNewest && !usesSequence) {
    // Without a replay, the times of the private run are the ones that commit.
    for (const { inputs } of transcript.statements)
      concurrency.replays.inputs.notePublicTime(inputs.timeMs ?? 0);
    return;
  }

  if (!replayInOrder(concurrency, connection, handle, transcript, handle.schemaVersion))
    loseToConflict(concurrency.replays, connection, handle);
}

/**
 * Continues a concurrent transaction that gave up its handle (handle-pool.ts) on another one, without the
 * writer lock. The newest state becomes its snapshot. After a conflict, it throws and the transaction is gone.
 */
export function resumeConcurrent(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
): void {
  const { transcript } = connection;
  if (transcript === null) return;
  transcript.attach(handle.file);
  const opening = openingWithoutLock(transcript);
  if (!replayInOrder(concurrency, connection, handle, transcript, transcript.suspendedAt, opening))
    loseToConflict(concurrency.replays, connection, handle);
}

/**
 * Makes the newest state the snapshot of a concurrent transaction, which continues without the writer lock. After a
 * conflict, it throws and the transaction is gone.
 */
export function refreshConcurrent(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
): void {
  const opening = openingWithoutLock(transcript);
  if (!replayInOrder(concurrency, connection, handle, transcript, handle.schemaVersion, opening))
    loseToConflict(concurrency.replays, connection, handle);
}

/**
 * Rebuilds a concurrent transaction that SQLite has rolled back because a miss interrupted a write. It keeps its
 * snapshot, unless only that write had taken one. If it throws, the transaction is gone.
 */
export function restoreConcurrent(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
  hadSnapshot: boolean,
): void {
  const { transcript } = connection;
  if (transcript === null) return;
  const opening = openingWithoutLock(transcript);
  if (hadSnapshot)
    replayAt(handle.file.readPoint, concurrency.replays, connection, handle, transcript, opening);
  else if (replay(concurrency.replays, handle, transcript, opening) === null)
    loseToConflict(concurrency.replays, connection, handle);
}

function openingWithoutLock({ opening }: Transcript): string {
  return opening.replace('BEGIN IMMEDIATE', 'BEGIN');
}

/** Throws a conflict if an overtaken transaction, which continues after its replay, must not run `sql`. */
export function refuseOvertakenScan(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
  sql: string,
): void {
  const scanned = concurrency.scans.of(handle, sql, connection.hasChangedSchema);
  if (scanned.some((table) => connection.overtakenTables?.has(table)))
    loseToConflict(concurrency.replays, connection, handle);
}

/** Replays a concurrent transaction that has run on `schema`. Returns true if its results match and its kept values do no harm. */
function replayInOrder(
  concurrency: ReplayEnvironment,
  connection: TransactionOwner,
  handle: SqlHandle,
  transcript: Transcript,
  schema: SchemaVersion | null,
  opening = transcript.opening,
): boolean {
  const hasNewSchema = schema !== concurrency.replays.newestSchema;
  if (!transcript.isRepeatable || (transcript.dependsOnSchema && hasNewSchema)) return false;
  const isNewest = handle.isWriting && handle.file.isNewest;
  const latestTimeMs = isNewest ? 0 : concurrency.replays.inputs.publicTime.latestMs;
  let reruns = replay(concurrency.replays, handle, transcript, opening);
  if (reruns === null) return false;
  // No result shows what a new trigger, foreign key or query plan has added to a write.
  if (hasNewSchema && !hasSameChanges(handle, reruns)) return false;
  let tables = overtakenTables(reruns, latestTimeMs);
  if (tables !== null && !isOrderIrrelevant(concurrency.scans, handle, reruns, tables)) {
    if (reruns.some(hasOvertakenRowid)) return false;
    // Only the times are too old. Unless the client has seen them, the statements can read the clock again.
    for (const { inputs } of transcript.statements) inputs.timeMs = null;
    reruns = replay(concurrency.replays, handle, transcript, opening);
    if (reruns === null || reruns.some(hasOvertakenRowid)) return false;
    tables = null;
  }
  for (const { recorded, changes } of reruns) recorded.changes = changes;
  connection.overtakenTables = tables;
  return true;
}
