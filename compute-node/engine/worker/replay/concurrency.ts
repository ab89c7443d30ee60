/**
 * What the engine asks of the feature that lets a transaction write without the writer lock. Such a *concurrent*
 * transaction writes to its handle's private overlay, has a transcript, and is replayed under the lock to commit.
 * Without the feature, no transaction is concurrent.
 */
import type { EngineSettings } from '../../../../src/register/settings.ts';
import type { Statement } from '../../api.ts';
import type { TimedTexts } from '../../client-memory.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import type { Wait, Wake, Work } from '../scheduling/scheduler.ts';
import type { PreparedStatement } from '../sqlite/statement.ts';
import type { UseMeter } from '../vfs/use-meter.ts';
import type { Rerun, Reservation, TransactionOwner, Transcript } from './transcript.ts';

/** An idle concurrent transaction blocks no other client, but it keeps memory and a snapshot. */
export const CONCURRENT_IDLE_MS = 60_000;

/** The statements of the running batch. statement-execution.ts describes them. */
export interface BatchStatements {
  readonly connection: TransactionOwner;
  readonly output: { place(): object; returnTo(place: object): void };
  readonly timeSlice: {
    startClock(mayOffload: false): void;
    stopClock(): void;
    wait(deadlineMs: number): Generator<Wait, Wake, Wake>;
  };
  run(index: number, request: Statement, handle: SqlHandle, mayOffload: false, startMs: number): Work;
  measure(handle: SqlHandle): UseMeter;
  awaitLock(handle: SqlHandle): Work;
  wake(): void;
}

/** One volume's concurrent transactions. A method that finds a conflict throws, and the transaction is then gone. */
export interface Concurrency {
  /** True while any is open. */
  readonly isActive: boolean;
  /** The statements that have caused conflicts, which follow the volume to its next assignment. */
  readonly contended: TimedTexts;
  restoreContended(texts: TimedTexts): void;
  applySettings(settings: EngineSettings): void;

  /** Returns true if a BEGIN asks for a concurrent transaction. */
  isAskedFor(begin: PreparedStatement, isScript: boolean): boolean;
  /** Makes the handle's new, empty transaction concurrent. */
  begin(handle: SqlHandle, isWriterLockHeld: boolean): Transcript;
  /** Runs a step of a concurrent transaction, which first takes the writer lock if the step needs it. */
  runStep(
    statements: BatchStatements,
    index: number,
    request: Statement,
    handle: SqlHandle,
    transcript: Transcript,
  ): Work;
  /** Takes the writer lock if the script needs it. */
  beforeScript(statements: BatchStatements, sql: string, handle: SqlHandle): Work;
  /** Makes the transaction an ordinary one. It also throws on a timeout. */
  takeLock(statements: BatchStatements, handle: SqlHandle): Work;
  /** Throws if `sql` scans one of the connection's `overtakenTables`, whose order of rows a serial run would not give. */
  refuseOvertakenScan(connection: TransactionOwner, handle: SqlHandle, sql: string): void;
  /** Continues a transaction that gave up its handle (handle-pool.ts) on another one. */
  resume(connection: TransactionOwner, handle: SqlHandle): void;
  /** Rebuilds a transaction that SQLite has rolled back because a miss interrupted a write. */
  restore(connection: TransactionOwner, handle: SqlHandle, hadSnapshot: boolean): void;
  /** Called when the replay of the statement at `index` has given another result. */
  noteConflict(transcript: Transcript, index: number): void;
  /** Called once for every transcript, concurrent or not, when its recording ends. */
  end(transcript: Transcript): void;

  /** Returns the rowids that a write must use while `isActive`, or null if it runs as it is. */
  reserve(handle: SqlHandle, statement: PreparedStatement, request: Statement): Reservation | null;
  /** Frees the rowids of a statement that is going to run again. */
  giveBack(reservation: Reservation): void;
  /** Returns true if a replay can still use the reservation. */
  claim(handle: SqlHandle, statement: PreparedStatement, rerun: Rerun, reservation: Reservation): boolean;
}
