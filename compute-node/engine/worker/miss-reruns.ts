/**
 * The strategy of a batch that waits for missing pages outside SQLite, so that the thread serves other clients
 * meanwhile. A statement is interrupted at a miss, and runs again when the page has arrived. SQLite rolls back the
 * whole transaction of an interrupted write, so more may have to run again: the *unit*, which is everything from the
 * last step that began in autocommit mode, or the transcript of a concurrent transaction.
 *
 * Invariants
 * 1. Only steps whose output has not been sent run again. Their output and change counts are dropped.
 * 2. After an interrupting miss, the statement's outcome is dropped whatever it is, and nothing can commit.
 * 3. No rollback happens where it would change the connection: after a PRAGMA or a schema change in the unit, or on a
 *    connection with a trace. A rollback resets `defer_foreign_keys`, for example.
 * 4. A batch that returns to autocommit mode waits without the writer lock.
 * 5. The reruns and the work that they discard are limited. Beyond that, a read moves to a reader thread, and any
 *    other miss blocks the thread.
 * 6. The attempts at a step share its timeouts and its meter, and count as one statement.
 * 7. A write runs again only after a complete rollback. So a query that may have written inside a virtual table blocks.
 */
import { assert } from '../../../src/base/assert.ts';
import type { Attempts, EngineLimits, SqlFailure, Step } from '../api.ts';
import type { ClientMemory } from '../client-memory.ts';
import { isTransactionKeyword, looksLikeRead } from '../sql/text.ts';
import { PlainStrategy } from './batch-strategy.ts';
import type { Connection } from './connection.ts';
import { isLoadingSchema, mayHaveWritten } from './handle/nested-statements.ts';
import type { SqlHandle } from './handle/sql-handle.ts';
import type { Output, OutputPlace } from './output.ts';
import type { Wait, Wake } from './scheduling/scheduler.ts';
import { asSqlFailure, failure, PAGE_WANTED, TIME_SLICE_EXCEEDED } from './sqlite/sql-errors.ts';
import type { PreparedStatement } from './sqlite/statement.ts';
import type { TimeSlice } from './time-slice.ts';
import { type PageRequest, RESPONSE_TIMEOUT_MS } from './vfs/page-request.ts';
import type { MissPolicy } from './vfs/page-source.ts';
import { runningMsOf } from './vfs/use-meter.ts';
import { LOCK } from './vfs/volume-file.ts';
import type { Replays } from './replay/replays.ts';

const MAX_RERUNS = 32;
/** Work is counted in page reads, because a busy machine inflates times. This many take about 4 ms. */
const MAX_DISCARDED_WORK = 400;
const WORK_PER_STATEMENT = 2;
const WORK_PER_PROGRESS_CALL = 4;

export interface RerunEnvironment {
  readonly limits: EngineLimits;
  readonly replays: Replays;
  nowMs(): number;
  wake(connection: Connection): void;
  /** Returns true if the thread has other connections. Without any, blocking is cheaper than a rerun. */
  isShared(): boolean;
}

/** A step from which the batch can run again, with what its reruns have cost. */
interface Start {
  readonly step: number;
  output: OutputPlace;
  reruns: number;
  discardedWork: number;
}

/** The state before the statement that SQLite is running. */
interface Running {
  readonly handle: SqlHandle;
  readonly isQuery: boolean;
  readonly isOffloadable: boolean;
  readonly wasAutocommit: boolean;
  readonly hadSnapshot: boolean;
  readonly lastCommit: number;
  readonly totalChanges: bigint;
  readonly work: number;
}

/** What runs again after a miss: the unit, the query, the write after a replay, or the query in a reader thread. */
type Plan = 'unit' | 'query' | 'replay' | 'offload';

interface Miss {
  readonly page: number;
  readonly at: number;
  readonly request: PageRequest;
}

export class MissReruns extends PlainStrategy implements MissPolicy {
  override isRepeating = false;
  readonly #env: RerunEnvironment;
  readonly #connection: Connection;
  readonly #steps: readonly Step[];
  readonly #output: Output;
  readonly #timeSlice: TimeSlice;
  /** Null if the batch cannot go back to a step that began in autocommit mode. */
  #unit: Start | null = null;
  /** The client's counts before the unit's first write, and the work of its finished statements. */
  #unitCounts: ClientMemory | null = null;
  #unitWork = 0;
  #statement: Start | null = null;
  #running: Running | null = null;
  /** Set from an interrupting miss until its step has been undone. */
  #plan: Plan | null = null;
  #miss: Miss | null = null;
  /** Set from then until the batch waits for the page. */
  #restart: Start | null = null;
  #attempts: Map<number, Attempts> | null = null;
  #lastStartedStep = -1;
  /** True once a wait has timed out. Later misses block, and report the timeout. */
  #isLate = false;

  constructor(
    env: RerunEnvironment,
    connection: Connection,
    steps: readonly Step[],
    output: Output,
    timeSlice: TimeSlice,
  ) {
    super();
    this.#env = env;
    this.#connection = connection;
    this.#steps = steps;
    this.#output = output;
    this.#timeSlice = timeSlice;
  }

  earlierAttempts(index: number): Attempts | null {
    this.isRepeating = index <= this.#lastStartedStep;
    this.#lastStartedStep = Math.max(index, this.#lastStartedStep);
    return this.#attempts?.get(index) ?? null;
  }

  override beforeStep(index: number): void {
    const place = this.#output.place();
    this.#statement = startAt(index, place, this.#statement);
    if (!this.#connection.isAutocommit) return;
    this.#unit = startAt(index, place, this.#unit);
    this.#unitCounts = null;
    this.#unitWork = 0;
  }

  override noteError(): void {
    this.#unit = null;
  }

  beforeRun(handle: SqlHandle, statement: PreparedStatement, isOffloadable: boolean): void {
    const { kind, isQuery } = statement;
    if (kind === 'pragma' || kind === 'schema') this.#unit = null;
    if (!isQuery && !statement.changesRows) return;
    if (!isQuery && this.#unit !== null) this.#unitCounts ??= handle.memory;
    this.#running = {
      handle,
      isQuery,
      isOffloadable,
      wasAutocommit: handle.isAutocommit,
      hadSnapshot: handle.file.lock !== LOCK.none,
      lastCommit: handle.lastCommit,
      totalChanges: handle.totalChanges,
      work: workOf(handle),
    };
    handle.file.missPolicy = this;
  }

  afterRun(): void {
    const running = this.#running;
    // Resetting an interrupted statement may try to commit it, so the policy stays until `undoStep`.
    if (running === null || this.interruption === PAGE_WANTED) return;
    this.#unitWork += workSince(running);
    this.#release(running);
  }

  get interruption(): SqlFailure | null {
    if (this.#plan === null) return null;
    return this.#plan === 'offload' ? TIME_SLICE_EXCEEDED : PAGE_WANTED;
  }

  get forbidsWrites(): boolean {
    return this.#plan === 'unit' || this.#plan === 'replay';
  }

  interrupts(page: number, at: number, request: (mayShare: boolean) => PageRequest): boolean {
    if (this.#plan !== null || this.#isLate || !this.#env.isShared()) return false;
    const before = this.#miss?.page === page && this.#miss.at === at ? this.#miss.request : null;
    this.#miss = null;
    // A shared request may have failed because of another page, so this page then gets a request of its own.
    if (before?.error != null && before.isFor(page)) throw before.error;
    this.#plan = this.#choosePlan(this.#running as Running);
    if (this.#plan === null) return false;
    this.#miss = { page, at, request: request(before?.error == null) };
    return true;
  }

  undoStep(attempts: Attempts): SqlFailure | null {
    const [running, statement, plan] = [this.#running, this.#statement, this.#plan];
    assert(running !== null && statement !== null, 'a step was undone that no miss had interrupted');
    this.#release(running);
    const start = plan === 'unit' ? (this.#unit as Start) : statement;
    this.#attempts ??= new Map();
    this.#attempts.set(statement.step, attempts);
    for (const event of this.#output.returnTo(start.output)) {
      if (event.kind === 'step-end') this.#attempts.set(event.step, event);
    }
    try {
      this.#undo(plan, running, start);
    } catch (thrown) {
      return asSqlFailure(thrown);
    }
    this.#restart = start;
    return null;
  }

  override afterStep(): Generator<Wait, number, Wake> | null {
    const start = this.#restart;
    if (start === null) return null;
    this.#restart = null;
    return this.#awaitPage(start);
  }

  #choosePlan(running: Running): Plan | null {
    const { handle, isQuery } = running;
    if (isLoadingSchema(handle)) return null;
    if (handle.changesStatistics) return null;
    if (isQuery && mayHaveWritten(handle, running.totalChanges)) return null;
    const [unit, statement] = [this.#unit, this.#statement as Start];
    const { transcript } = this.#connection;
    const work = workSince(running);
    // A rollback would have to write back the pages that have left SQLite's cache.
    const mayRollBack =
      !handle.leavesTrace && handle.file.changedPages === 0 && handle.lastCommit === running.lastCommit;
    if (transcript?.isConcurrent === true && !isQuery)
      return mayRollBack && transcript.isRepeatable && this.#spend(statement, work) ? 'replay' : null;
    if (mayRollBack && unit !== null && (!isQuery || this.#isWorthRollingBack(statement.step))) {
      if (this.#spend(unit, this.#unitWork + work)) return 'unit';
    }
    if (!isQuery) return null;
    if (this.#spend(statement, work)) return 'query';
    return running.isOffloadable ? 'offload' : null;
  }

  /**
   * A query leaves its transaction intact. Giving that up frees the writer lock, or spares a later write of the
   * batch a conflict with the commits that happen during the wait.
   */
  #isWorthRollingBack(step: number): boolean {
    const { isAutocommit, transcript } = this.#connection;
    if (isAutocommit || transcript?.isConcurrent === true) return false;
    const mayWrite = ({ statement: { sql } }: Step, index: number): boolean =>
      index > step && !looksLikeRead(sql) && !isTransactionKeyword(sql);
    return this.#connection.holdsWriterLock() || this.#steps.some(mayWrite);
  }

  /** Counts a rerun from `start` that discards `work`. Returns false if there can be none. */
  #spend(start: Start, work: number): boolean {
    if (!this.#output.canReturnTo(start.output)) return false;
    if (start.reruns >= MAX_RERUNS || start.discardedWork + work > MAX_DISCARDED_WORK) return false;
    start.reruns += 1;
    start.discardedWork += work;
    return true;
  }

  /** If it throws, the transaction is gone. */
  #undo(plan: Plan | null, { handle, wasAutocommit, hadSnapshot }: Running, start: Start): void {
    const connection = this.#connection;
    if (plan === 'unit') {
      handle.rollback();
      if (this.#unitCounts !== null) handle.restoreCounts(this.#unitCounts);
    } else if (plan === 'replay') {
      const work = workOf(handle) - (connection.transcript?.statements.length ?? 0) * WORK_PER_STATEMENT;
      this.#env.replays.concurrency?.restore(connection, handle, hadSnapshot);
      start.discardedWork += workOf(handle) - work;
    } else if (!wasAutocommit && handle.isAutocommit) {
      // A virtual table can turn the interrupt of a query into an error that ends the transaction.
      throw failure('SQLITE_ABORT', 'a virtual table ended the transaction while a page was being fetched');
    }
  }

  /** Returns the index of the step to run next. A batch that must stop is refused by that step. */
  *#awaitPage(start: Start): Generator<Wait, number, Wake> {
    const [env, connection] = [this.#env, this.#connection];
    const { request } = this.#miss as Miss;
    const { step } = this.#statement as Start;
    const attempts = this.#attempts as Map<number, Attempts>;
    const before = attempts.get(step) as Required<Attempts>;
    const startMs = env.nowMs();
    const leftMs = (env.limits.statementTimeoutMs || Number.POSITIVE_INFINITY) - runningMsOf(before);
    const deadlineMs = startMs + Math.min(RESPONSE_TIMEOUT_MS, leftMs);
    request.whenOver(() => env.wake(connection));
    // As in a blocked statement, the wait counts towards the statement's timeout and not the transaction's.
    connection.beginWork();
    while (!request.isOver && connection.stopReason() === null && env.nowMs() < deadlineMs)
      yield* this.#timeSlice.waitInAnyCase(deadlineMs);
    connection.endWork();
    const waitedMs = env.nowMs() - startMs;
    this.#isLate = !request.isOver || waitedMs >= leftMs;
    attempts.set(step, {
      durationMs: before.durationMs + waitedMs,
      use: { ...before.use, storageMs: before.use.storageMs + waitedMs },
    });
    return start.step;
  }

  #release({ handle }: Running): void {
    handle.file.missPolicy = null;
    this.#running = null;
    this.#plan = null;
  }
}

/** A step that runs again keeps the count of its reruns. */
function startAt(step: number, output: OutputPlace, known: Start | null): Start {
  if (known?.step !== step) return { step, output, reruns: 0, discardedWork: 0 };
  known.output = output;
  return known;
}

function workOf(handle: SqlHandle): number {
  return handle.file.taken.pages + handle.progressCalls * WORK_PER_PROGRESS_CALL;
}

function workSince({ handle, work }: Running): number {
  return workOf(handle) - work + WORK_PER_STATEMENT;
}
