/** The concurrent transactions of one volume: the state that they share, and the rule for each of the engine's calls. */
import type { EngineSettings } from '../../../src/register/settings.ts';
import type { Statement } from '../../engine/api.ts';
import type { TimedTexts } from '../../engine/client-memory.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import type { BatchStatements, Concurrency } from '../../engine/worker/replay/concurrency.ts';
import type { Replays } from '../../engine/worker/replay/replays.ts';
import type {
  Rerun,
  Reservation,
  TransactionOwner,
  Transcript,
} from '../../engine/worker/replay/transcript.ts';
import type { Work } from '../../engine/worker/scheduling/scheduler.ts';
import type { PreparedStatement } from '../../engine/worker/sqlite/statement.ts';
import { Contention } from './contention.ts';
import { asksForConcurrent, needsLockForScript } from './lock-rules.ts';
import { refuseOvertakenScan, restoreConcurrent, resumeConcurrent } from './replay.ts';
import { isBelowNewest, ReservedRowids } from './reserved-rowids.ts';
import { defineRowidFunction } from './rowid-function.ts';
import { runStep, type StepEnvironment, takeLock } from './steps.ts';
import { TableScans } from './table-scans.ts';

export class ConcurrentTransactions implements Concurrency, StepEnvironment {
  readonly replays: Replays;
  readonly nowMs: () => number;
  readonly contention: Contention;
  readonly scans = new TableScans();
  readonly #rowids: ReservedRowids;
  /** The volume setting that makes an interactive BEGIN IMMEDIATE concurrent. */
  #isDefault = false;
  #open = 0;

  constructor(replays: Replays, nowMs: () => number) {
    this.replays = replays;
    this.nowMs = nowMs;
    this.contention = new Contention(nowMs);
    this.#rowids = new ReservedRowids(() => replays.volume.head());
  }

  get isActive(): boolean {
    return this.#open > 0;
  }

  get contended(): TimedTexts {
    return this.contention.newest;
  }

  restoreContended(texts: TimedTexts): void {
    this.contention.restore(texts);
  }

  applySettings({ concurrentTransactions }: EngineSettings): void {
    this.#isDefault = concurrentTransactions;
  }

  isAskedFor(begin: PreparedStatement, isScript: boolean): boolean {
    return asksForConcurrent(begin, this.#isDefault, isScript);
  }

  begin(handle: SqlHandle, isWriterLockHeld: boolean): Transcript {
    const transcript = this.replays.begin(handle, 'BEGIN IMMEDIATE', handle.memory);
    if (this.#open === 0 && !isWriterLockHeld) this.#rowids.reset();
    this.#open += 1;
    return transcript;
  }

  runStep(
    statements: BatchStatements,
    index: number,
    request: Statement,
    handle: SqlHandle,
    transcript: Transcript,
  ): Work {
    return runStep(this, statements, index, request, handle, transcript);
  }

  *beforeScript(statements: BatchStatements, sql: string, handle: SqlHandle): Work {
    if (needsLockForScript(sql, handle)) yield* takeLock(this, statements, handle);
  }

  takeLock(statements: BatchStatements, handle: SqlHandle): Work {
    return takeLock(this, statements, handle);
  }

  refuseOvertakenScan(connection: TransactionOwner, handle: SqlHandle, sql: string): void {
    refuseOvertakenScan(this, connection, handle, sql);
  }

  resume(connection: TransactionOwner, handle: SqlHandle): void {
    resumeConcurrent(this, connection, handle);
  }

  restore(connection: TransactionOwner, handle: SqlHandle, hadSnapshot: boolean): void {
    restoreConcurrent(this, connection, handle, hadSnapshot);
  }

  noteConflict(transcript: Transcript, index: number): void {
    this.contention.noteConflict(transcript, index);
  }

  end(transcript: Transcript): void {
    this.contention.endTurn(transcript);
    if (transcript.isConcurrent) this.#open -= 1;
  }

  reserve(handle: SqlHandle, statement: PreparedStatement, request: Statement): Reservation | null {
    const reservation = this.#rowids.reserve(handle, statement, request);
    if (reservation !== null) defineRowidFunction(handle);
    return reservation;
  }

  giveBack(reservation: Reservation): void {
    this.#rowids.giveBack(reservation);
  }

  claim(handle: SqlHandle, statement: PreparedStatement, rerun: Rerun, reservation: Reservation): boolean {
    if (!this.#rowids.claim(handle, statement, rerun.recorded.request.sql, reservation)) return false;
    rerun.isBelowNewest = isBelowNewest(handle, reservation);
    // A transaction that was suspended may continue on a handle that has never reserved a rowid.
    defineRowidFunction(handle);
    return true;
  }
}
