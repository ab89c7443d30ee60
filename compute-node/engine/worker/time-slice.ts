/**
 * Manages a batch's time slices: when it yields, how it waits, and how long its statement may run. Waiting
 * for an event counts towards the transaction timeout, and running towards the statement timeout.
 */
import type { EngineLimits } from '../api.ts';
import type { Connection } from './connection.ts';
import { ReadClock, type ReadClockEnvironment } from './scheduling/read-clock.ts';
import { FREE, TURN, type Wait, type Wake, type Work } from './scheduling/scheduler.ts';

/** How long a batch may keep the thread before it yields to others. */
const SLICE_MS = 4;
export interface TimeSliceEnvironment extends ReadClockEnvironment {
  readonly limits: EngineLimits;
  /** Returns true while tasks are running in the middle of another batch's statement. */
  isNested(): boolean;
}

/** A coroutine that waits, and returns whether it was woken or timed out. */
export type Waiting = Generator<Wait, Wake, Wake>;

export class TimeSlice {
  /** When the batch became its connection's current one. */
  readonly arrivalMs: number;
  readonly #env: TimeSliceEnvironment;
  readonly #connection: Connection;
  #slice: ReadClock;
  #sliceStartMs = 0;

  constructor(env: TimeSliceEnvironment, connection: Connection) {
    this.#env = env;
    this.#connection = connection;
    this.#slice = new ReadClock(env);
    this.arrivalMs = this.#slice.startMs;
  }

  /** Starts the batch's first time slice. */
  begin(): void {
    this.#goOn();
  }

  get isSliceOver(): boolean {
    return this.#env.nowMs() - this.#sliceStartMs > SLICE_MS;
  }

  /** Yields between statements. It may resume nested, so the next statement must check what it may do. */
  *letOthersRun(): Work {
    yield TURN;
    this.#goOn();
  }

  /** Yields in the middle of a statement, and resumes only outside other batches' statements. */
  *yieldTurn(): Work {
    const others = new ReadClock(this.#env);
    yield TURN;
    yield* this.untilFree();
    this.#goOn();
    this.#connection.readClock?.exclude(others);
  }

  /** Waits until SQLite is no longer in the middle of another batch's statement. */
  *untilFree(): Work {
    if (!this.#env.isNested()) return;
    while (this.#env.isNested()) yield FREE;
    this.#goOn();
  }

  /** Waits for an event or the deadline. Throws if the batch must stop. */
  *wait(deadlineMs: number | null): Waiting {
    const connection = this.#connection;
    const startMs = this.#env.nowMs();
    const wasWorking = connection.endWork();
    const wake = yield { kind: 'event', deadlineMs: this.#earlier(deadlineMs) };
    yield* this.untilFree();
    if (wasWorking) connection.beginWork();
    this.#goOn();
    if (connection.statementDeadlineMs !== null)
      connection.statementDeadlineMs += this.#sliceStartMs - startMs;
    const reason = connection.stopReason();
    if (reason !== null) throw reason;
    return wake;
  }

  /** Waits for an event or the deadline without checking for a stop, which is left to the caller. */
  *waitInAnyCase(deadlineMs: number | null): Work {
    yield { kind: 'event', deadlineMs };
    this.#goOn();
  }

  /**
   * Starts the timers of a statement whose earlier attempts ran for `usedMs`. An offloadable statement throws
   * TIME_SLICE_EXCEEDED if it takes too long.
   */
  startClock(isOffloadable: boolean, usedMs = 0): void {
    const { statementTimeoutMs } = this.#env.limits;
    this.#connection.statementDeadlineMs =
      statementTimeoutMs === 0 ? null : this.#env.nowMs() + statementTimeoutMs - usedMs;
    // The limit includes what the batch has already used of this time slice.
    this.#connection.readClock = isOffloadable ? this.#slice : null;
    this.#connection.beginWork();
  }

  stopClock(): void {
    this.#connection.statementDeadlineMs = null;
    this.#connection.readClock = null;
    this.#connection.endWork();
  }

  #goOn(): void {
    this.#slice = new ReadClock(this.#env);
    this.#sliceStartMs = this.#env.nowMs();
  }

  #earlier(deadlineMs: number | null): number | null {
    const limit = this.#connection.transactionDeadlineMs;
    if (limit === null || deadlineMs === null) return limit ?? deadlineMs;
    return Math.min(limit, deadlineMs);
  }
}
