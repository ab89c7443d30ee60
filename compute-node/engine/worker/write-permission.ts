/**
 * Obtains what a statement that may write needs before SQLite starts it: a writable volume, the writer
 * lock, and values that the running SQLite has computed. SQLite's own locks never wait.
 */
import type { Lsn } from '../../../src/log/lsn.ts';
import { obstacleError, type WriteObstacle } from '../../log/write-obstacle.ts';
import type { EngineLimits } from '../api.ts';
import { canReplayDeferred, replayDeferred } from './replay/replay.ts';
import type { Connection } from './connection.ts';
import type { Admission } from './scheduling/admission.ts';
import type { Wait, Wake, Work } from './scheduling/scheduler.ts';
import { asSqlFailure, failure } from './sqlite/sql-errors.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { TimeSlice } from './time-slice.ts';
import type { UseMeter } from './vfs/use-meter.ts';
import { LOCK } from './vfs/volume-file.ts';
import type { WriterLock } from './scheduling/writer-lock.ts';
import { stopIfBlocked } from './write-block.ts';
import type { Replays } from './replay/replays.ts';
import type { VolumeConversion } from './conversion/volume-conversion.ts';

export interface WriteEnvironment {
  readonly limits: EngineLimits;
  readonly writerLock: WriterLock<Connection>;
  readonly admission: Admission;
  readonly replays: Replays;
  readonly conversion: VolumeConversion;
  nowMs(): number;
  /** Resumes the connection's batch if it is waiting. */
  wake(connection: Connection): void;
  /** Returns whether writes may start. If not, the caller's task is woken when that may have changed. */
  isWritable(): boolean;
  /** Returns the reason why the volume is not writable, if it is known. */
  obstacle(): WriteObstacle | null;
  /** Returns the CPL of a large commit that is not durable yet, or null. No write starts during one. */
  largeCommitLsn(): Lsn | null;
}

/** The refusal of a statement whose batch has begun, so that the batch cannot be refused as a whole. */
export const PASSED_OVER = failure(
  'SQLITE_BUSY',
  'database is locked: the volume gets more writes than it can run, so this statement was refused',
  { nextStep: 'Retry after a second or more, and send fewer writes at a time.' },
);

export class WritePermission {
  readonly #env: WriteEnvironment;
  readonly #connection: Connection;
  readonly #timeSlice: TimeSlice;
  readonly #meter: UseMeter | null;

  constructor(env: WriteEnvironment, connection: Connection, timeSlice: TimeSlice, meter: UseMeter | null) {
    this.#env = env;
    this.#connection = connection;
    this.#timeSlice = timeSlice;
    this.#meter = meter;
  }

  /** Waits until the statement may write. Throws if it is not allowed to, or on a timeout. */
  *obtain(handle: SqlHandle): Work {
    const connection = this.#connection;
    if (connection.isReadonlyTransaction) {
      throw failure('SQLITE_READONLY', 'attempt to write in a read-only transaction');
    }
    // SQLite refuses the write itself, without taking a lock.
    if (connection.readonly) return;
    if (connection.holdsWriterLock() || handle.file.isPrivate) return;
    if (connection.block !== null) {
      connection.endTranscript();
      return;
    }
    const { replays } = this.#env;
    if (!canReplayDeferred(replays, connection, handle)) this.#refuseStale(handle);
    yield* this.awaitLock(handle);
    if (isStale(handle) && canReplayDeferred(replays, connection, handle)) {
      this.#timeSlice.startClock(false);
      try {
        replayDeferred(replays, connection, handle);
      } finally {
        this.#timeSlice.stopClock();
      }
    }
    connection.endTranscript();
    this.#refuseStale(handle);
  }

  /** Waits for a writable volume and the writer lock, whatever the connection's snapshot is. */
  *awaitLock(handle: SqlHandle): Work {
    yield* this.#awaitWritable(handle);
    yield* this.#awaitWriterLock(handle);
    // The volume may have become unwritable during the wait for the lock. The whole lock queue then waits.
    yield* this.#awaitWritable(handle);
    stopIfBlocked(this.#connection);
    if (this.#connection.blockedBy !== null) throw this.#connection.blockedBy;
    if (!this.#env.conversion.isDue()) return;
    yield* this.#timeSlice.untilFree();
    yield* this.#awaitWritable(handle);
    this.#env.conversion.run(this.#connection);
    yield* this.awaitLock(handle);
  }

  /** Waits for the batch's turn during an overload. */
  awaitAdmission(): Generator<Wait, 'go' | 'refused', Wake> {
    return this.#env.admission.awaitTurn({
      ticket: this.#connection.ticket,
      wake: () => this.#env.wake(this.#connection),
      wait: (deadlineMs) => this.#timeSlice.wait(deadlineMs),
    });
  }

  /** Refuses a write from a stale snapshot. xLock would too, but only after the wait for the writer lock. */
  #refuseStale(handle: SqlHandle): void {
    if (!isStale(handle)) return;
    this.#env.replays.conflicts += 1;
    throw failure(
      'SQLITE_BUSY',
      'database is locked: another connection has written since this transaction began to read (SQLITE_BUSY_SNAPSHOT)',
      { extendedCode: 'SQLITE_BUSY_SNAPSHOT' },
    );
  }

  *#awaitWritable(handle: SqlHandle): Work {
    const waitMs = this.#env.limits.writableTimeoutMs;
    const startMs = this.#env.nowMs();
    let deadlineMs = startMs + waitMs;
    while (!this.#env.isWritable()) {
      if (this.#env.largeCommitLsn() !== null) {
        yield* this.#awaitLargeCommit(handle);
        deadlineMs = this.#env.nowMs() + waitMs;
        continue;
      }
      const before = this.#env.obstacle();
      if (before?.isPersistent) throw asSqlFailure(obstacleError(before));
      const wake = yield* this.#timeSlice.wait(deadlineMs);
      if (this.#meter !== null) this.#meter.unwritableMs = this.#env.nowMs() - startMs;
      if (wake !== 'late' || this.#env.isWritable() || this.#env.largeCommitLsn() !== null) continue;
      const obstacle = this.#env.obstacle();
      const because = obstacle === null ? '' : ` (${obstacle.why})`;
      throw failure(
        obstacle?.code ?? 'NO_QUORUM',
        `the volume has accepted no writes for ${waitMs} ms: too few storage nodes respond${because}; reads still work`,
        obstacle === null ? {} : { nextStep: obstacle.nextStep },
      );
    }
  }

  /** Another client's large commit counts as holding the writer lock. A client's own is always waited for. */
  *#awaitLargeCommit(handle: SqlHandle): Work {
    const startMs = this.#env.nowMs();
    const isOwn = handle.lastCommit === this.#env.largeCommitLsn() && handle.seenLsn === handle.lastCommit;
    const deadlineMs = isOwn ? null : startMs + handle.settings.busyTimeoutMs;
    // `isWritable` also asks to be woken.
    while (!this.#env.isWritable() && this.#env.largeCommitLsn() !== null) {
      const waitedMs = Math.round(this.#env.nowMs() - startMs);
      if (this.#meter !== null) this.#meter.lockMs = waitedMs;
      if (deadlineMs !== null && this.#env.nowMs() >= deadlineMs) {
        throw failure(
          'SQLITE_BUSY',
          `database is locked: a large commit is being sent to the storage nodes; waited ${waitedMs} ms for it`,
          { nextStep: 'Retry later; `tidemark status` shows its progress.' },
        );
      }
      yield* this.#timeSlice.wait(deadlineMs);
    }
  }

  *#awaitWriterLock(handle: SqlHandle): Work {
    const { writerLock, admission } = this.#env;
    const connection = this.#connection;
    const startMs = this.#env.nowMs();
    const busyTimeoutMs = Math.max(0, handle.settings.busyTimeoutMs - (this.#meter?.earlier.lockMs ?? 0));
    // The timeout restarts with each holder, so no waiter times out while the queue moves.
    const deadlineMs = (): number => Math.max(startMs, writerLock.sinceMs) + busyTimeoutMs;
    for (;;) {
      if (admission.holdsBack(connection.ticket) && busyTimeoutMs > 0 && writerLock.owner !== connection) {
        writerLock.release(connection, this.#env.nowMs());
        const turn = yield* this.awaitAdmission();
        if (this.#meter !== null) this.#meter.lockMs = this.#env.nowMs() - startMs;
        if (turn === 'refused') throw PASSED_OVER;
      }
      if (writerLock.acquire(connection, this.#env.nowMs())) return admission.noteLocked(connection.ticket);
      if (busyTimeoutMs > 0) yield* this.#timeSlice.wait(deadlineMs());
      const { owner } = writerLock;
      const nowMs = this.#env.nowMs();
      if (this.#meter !== null) this.#meter.lockMs = nowMs - startMs;
      if (owner === connection || nowMs < deadlineMs()) continue;
      writerLock.release(connection, nowMs);
      const heldMs = Math.round(nowMs - writerLock.sinceMs);
      const who = owner?.isAutocommit === false ? 'an open transaction' : 'a statement';
      throw failure(
        'SQLITE_BUSY',
        `database is locked: ${who} of connection ${owner?.id ?? '?'} has held the writer lock for ${heldMs} ms; waited ${Math.round(nowMs - startMs)} ms for it`,
      );
    }
  }
}

export function isStale({ file }: SqlHandle): boolean {
  return file.lock >= LOCK.shared && !file.isNewest;
}
