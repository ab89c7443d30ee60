/**
 * One client's conversation with one volume: an engine connection, opened when first needed, with the order
 * of its requests and the end of what the client leaves lying about. Knows no protocol.
 *
 * Invariants:
 * 1. Requests run one after another, in the order of their calls.
 * 2. A write transaction in which nothing happens for `writeTransactionIdleMs` is rolled back as soon as
 *    others wait to write; afterwards no statement of it is run outside of it (lost-transaction.ts).
 * 3. After `close()` nothing runs any more: what was running is interrupted and rolled back, what was waiting
 *    is refused.
 * 4. A connection whose engine has ended is dropped; the next request gets one of the volume's next engine.
 *    Its open transaction is lost as in invariant 2. If it had temporary tables or settings, one request fails.
 */
import { type ErrorCode, isTidemarkError, type TidemarkError } from '../../src/base/errors.ts';
import { type Lsn, NO_LSN } from '../../src/log/lsn.ts';
import {
  type EngineConnection,
  NOTHING_DONE,
  type ProgramEvent,
  type ProgramResult,
  type RunOptions,
  SqlFailure,
  type StatementDescription,
  type Step,
} from '../engine/api.ts';
import { type Consistency, STRONG } from './consistency.ts';
import { reportError, SessionError, type SessionErrorCode } from './errors.ts';
import type { SessionLimits } from './limits.ts';
import { LostTransaction } from './lost-transaction.ts';
import type { Timer } from '../../src/env/env.ts';
import type { IdleTimers } from './idle-timers.ts';
import { leavesTransactionOpen, type RequestText } from './transaction-word.ts';
import { WriteCounts } from './write-counts.ts';

export interface SessionStreamOptions {
  readonly connect: () => Promise<EngineConnection>;
  readonly limits: SessionLimits;
  readonly timers: IdleTimers;
  /** Called once. */
  readonly onClosed: () => void;
}

export interface ProgramRequest {
  readonly steps: readonly Step[];
  readonly onEvent: RunOptions['onEvent'];
  readonly onRestart?: RunOptions['onRestart'];
  readonly consistency: Consistency;
  /** Stops the whole program, not only the running statement. */
  readonly signal?: AbortSignal;
  /**
   * Asked when the program's turn has come: null, or what it must wait for (a client that does not take its
   * results).
   */
  readonly beforeStart?: (() => Promise<void> | null) | undefined;
}

interface WaitingTask {
  readonly start: () => void;
  readonly refuse: (error: Error) => void;
}

export class SessionStream {
  readonly #options: SessionStreamOptions;
  #connection: EngineConnection | null = null;
  #isOpen = true;
  #isBusy = false;
  #waiting: WaitingTask[] = [];
  #lost: LostTransaction | null = null;
  /** Reports that temporary tables or settings are gone; null: nothing is left to report. */
  #lostState: SessionError | null = null;
  #counts = new WriteCounts();
  /** What the client has seen is not known, so only a strong read is sure to show it again. */
  #needsStrongRead = false;
  #idleTimer: Timer | null = null;
  #seenLsn: Lsn = NO_LSN;
  #closed: Promise<void> | null = null;

  constructor(options: SessionStreamOptions) {
    this.#options = options;
  }

  get isOpen(): boolean {
    return this.#isOpen;
  }

  /** A request is running or waiting. */
  get isBusy(): boolean {
    return this.#isBusy;
  }

  /**
   * Whoever asks something of it next loses nothing by having to open another one, but what it had stored.
   */
  get canBeSpared(): boolean {
    return !this.#isBusy && (this.#connection?.isAutocommit ?? true);
  }

  /** A transaction is open, and can still commit. */
  get hasLiveTransaction(): boolean {
    return this.#connection?.isAutocommit === false && !this.#connection.hasEnded;
  }

  /** No request, transaction, temporary table or setting would be lost with this stream. */
  get hasNothingToLose(): boolean {
    const hasState = this.#lostState !== null || this.#connection?.hasState === true;
    return !this.#isBusy && !this.#isInTransaction && !hasState;
  }

  /**
   * Its engine has ended: its next request is told so, the one after gets a connection of the next engine.
   */
  get hasEnded(): boolean {
    return this.#connection?.hasEnded ?? false;
  }

  /** Highest LSN that a result of this stream depended on. */
  get seenLsn(): Lsn {
    return this.#seenLsn;
  }

  /** How long the running program may wait for its client to take what it has already made. */
  get stallLimitMs(): number {
    const { writeTransactionIdleMs, streamIdleMs } = this.#options.limits;
    return this.#connection?.holdsWriterLock === true ? writeTransactionIdleMs : streamIdleMs;
  }

  /** Connects now, so that an unknown volume is told at once. */
  open(): Promise<void> {
    return this.#inOrder(async () => {
      await this.#connected();
    });
  }

  run(request: ProgramRequest): Promise<ProgramResult> {
    return this.#inOrder(() => this.#run(request));
  }

  /** Runs a script of several statements and discards its rows. Rejects with the first error (SqlFailure). */
  runScript(sql: string, consistency: Consistency, signal?: AbortSignal): Promise<ProgramResult> {
    return this.#inOrder(() => this.#runScript(sql, consistency, signal));
  }

  /** As `runScript`, for a caller that has queued a BEGIN: if that fails, the script does not run. */
  runScriptInTransaction(sql: string, consistency: Consistency): Promise<ProgramResult> {
    return this.#inOrder(async () => {
      if (this.#isInTransaction) return this.#runScript(sql, consistency, undefined);
      throw new SessionError('TRANSACTION_LOST', 'the transaction is not open', 'begin it again');
    });
  }

  describe(sql: string): Promise<StatementDescription> {
    return this.#inOrder(async () => {
      const wasInTransaction = this.#connection?.isAutocommit === false;
      try {
        return await (await this.#connected()).describe(sql);
      } catch (error) {
        throw await this.#afterFailure(error, [], wasInTransaction);
      }
    });
  }

  /**
   * False until the client has ended a lost transaction. libSQL's native client closes a stream that reports
   * autocommit, and would send the rest of the transaction on a new one.
   */
  isAutocommit(): Promise<boolean> {
    return this.#inOrder(async () => !this.#isInTransaction);
  }

  /**
   * Occupies the stream until `work` settles: requests made meanwhile wait. `work` runs its program with
   * `runNow`.
   */
  exclusively<T>(work: () => Promise<T>): Promise<T> {
    return this.#inOrder(work);
  }

  /** Inside `exclusively` only. */
  runNow(request: ProgramRequest): Promise<ProgramResult> {
    return this.#run(request);
  }

  /** Outside of a transaction: another user has it from now on. */
  renew(): void {
    this.#counts = new WriteCounts();
    this.#connection?.renew();
  }

  /** Before the first request: this stream takes the place of one that is gone. */
  replaceAnother({ hadTransaction } = { hadTransaction: false }): void {
    this.#counts.forget();
    this.#needsStrongRead = true;
    if (!hadTransaction) return;
    this.#lost = new LostTransaction(
      'TRANSACTION_LOST',
      'the transaction was rolled back when its stream ended',
    );
    this.#lostState = new SessionError(
      'STREAM_EXPIRED',
      'the stream ended, and any temporary tables, PRAGMA settings and stored SQL are gone',
      'create and set them again, then repeat the request',
    );
  }

  /** Stops the running statement; it ends with SQLITE_INTERRUPT. */
  interrupt(): void {
    this.#connection?.interrupt();
  }

  /** The client has received every earlier response. */
  acknowledge(): void {
    this.#lost?.acknowledge();
  }

  /** The client still takes what its last program made: its transaction is not idle. */
  keepAwake(): void {
    if (this.#idleTimer === null) return;
    this.#idleTimer.cancel();
    this.#watchIdleTransaction();
  }

  /** Closes after what was asked before. */
  closeInOrder(): Promise<void> {
    return this.#inOrder(() => {
      this.#closed ??= this.#close(false);
      return this.#closed;
    });
  }

  /** Closes now (invariant 3). Idempotent. */
  close(): Promise<void> {
    this.#closed ??= this.#close(this.#isBusy);
    return this.#closed;
  }

  async #close(interrupt: boolean): Promise<void> {
    this.#isOpen = false;
    this.#idleTimer?.cancel();
    this.#idleTimer = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const task of waiting) task.refuse(streamClosed());
    const connection = this.#connection;
    this.#connection = null;
    try {
      if (connection !== null) {
        if (interrupt) connection.interrupt();
        await connection.close();
      }
    } finally {
      this.#options.onClosed();
    }
  }

  // The order of requests.

  #inOrder<T>(work: () => Promise<T>): Promise<T> {
    if (!this.#isOpen) return Promise.reject(streamClosed());
    if (!this.#isBusy) return this.#start(work);
    return new Promise<T>((resolve, reject) => {
      this.#waiting.push({
        start: () => {
          this.#start(work).then(resolve, reject);
        },
        refuse: reject,
      });
    });
  }

  async #start<T>(work: () => Promise<T>): Promise<T> {
    this.#isBusy = true;
    if (this.#idleTimer !== null) {
      this.#idleTimer.cancel();
      this.#idleTimer = null;
    }
    try {
      return await work();
    } finally {
      this.#isBusy = false;
      const next = this.#waiting.shift();
      if (next !== undefined) next.start();
      else this.#watchIdleTransaction();
    }
  }

  // Connections.

  async #connected(): Promise<EngineConnection> {
    if (this.#connection !== null) return this.#connection;
    const connection = await this.#options.connect();
    if (!this.#isOpen) {
      await connection.close();
      throw streamClosed();
    }
    this.#connection = connection;
    return connection;
  }

  async #run(request: ProgramRequest): Promise<ProgramResult> {
    const { steps, onEvent, onRestart, consistency, signal } = request;
    const wait = request.beforeStart?.() ?? null;
    if (wait !== null) {
      await wait;
      if (!this.#isOpen) throw streamClosed();
    }
    const sqlOf = (step: number): string => steps[step]?.statement.sql ?? '';
    const noting = (event: ProgramEvent): void | Promise<void> => {
      this.#counts.noteEvent(event, sqlOf);
      return onEvent(event);
    };
    const result = await this.#guarded(steps, (connection, onReconnect) =>
      connection.run(steps, {
        onEvent: noting,
        onRestart,
        onReconnect,
        ...runOptions(this.#needsStrongRead ? STRONG : consistency, signal),
      }),
    );
    if (result === null) await pretendStep(onEvent);
    return result ?? this.#pretended();
  }

  async #runScript(
    sql: string,
    consistency: Consistency,
    signal: AbortSignal | undefined,
  ): Promise<ProgramResult> {
    const result = await this.#guarded(sql, async (connection, onReconnect) => {
      let hasSucceeded = false;
      try {
        const ran = await connection.runScript(sql, {
          onReconnect,
          ...runOptions(this.#needsStrongRead ? STRONG : consistency, signal),
        });
        hasSucceeded = true;
        return ran;
      } finally {
        this.#counts.noteScript(sql, hasSucceeded);
      }
    });
    return result ?? this.#pretended();
  }

  /** Every batch and script passes through here. null: it is the ROLLBACK of a lost transaction. */
  async #guarded(
    request: RequestText,
    call: (connection: EngineConnection, onReconnect: () => void) => Promise<ProgramResult>,
  ): Promise<ProgramResult | null> {
    if (this.#judge(request) === 'pretend') return null;
    const wasInTransaction = this.#connection?.isAutocommit === false;
    try {
      this.#reportLostState();
      this.#counts.check(request);
      const result = await call(this.#connection ?? (await this.#connected()), () => {
        this.#counts.connectionChanged();
        this.#counts.check(request);
      });
      if (result.lsn > this.#seenLsn) this.#seenLsn = result.lsn;
      if (result.lsn > NO_LSN) this.#needsStrongRead = false;
      return result;
    } catch (error) {
      const failure = await this.#afterFailure(error, request, wasInTransaction);
      if (failure === null) return null;
      throw failure;
    }
  }

  /**
   * Records what a failed request has cost the stream (invariant 4), and returns the error for the client.
   * null: the request was a ROLLBACK, and the failure has done its work.
   */
  async #afterFailure(error: unknown, request: RequestText, wasInTransaction: boolean): Promise<unknown> {
    if (!this.#isOpen) return isTidemarkError(error, 'OUTCOME_UNKNOWN') ? error : streamClosed();
    if (error instanceof SqlFailure) return error;
    const ended = engineEnd(error);
    if (ended !== null) await this.#dropConnection(ended.code, ended.message);
    if (this.#connection?.isAutocommit === false) return error;
    const lost = new LostTransaction(
      'TRANSACTION_LOST',
      `the transaction was rolled back: ${reportError(error).message}`,
    );
    if (wasInTransaction && ended !== null && error === ended) {
      if (lost.judge(request) === 'pretend') return null;
      this.#lost = lost;
      // These two codes say more than TRANSACTION_LOST does.
      const isSpecific = ended.code === 'BACKTRACKED' || ended.code === 'VOLUME_DROPPED';
      return lost.report(isSpecific ? ended.code : undefined);
    }
    // This includes a BEGIN that never ran: the client may have queued statements behind it.
    if (leavesTransactionOpen(request, wasInTransaction)) {
      this.#lost = lost;
      lost.report();
    }
    if (error === ended) this.#reportLostState();
    return error;
  }

  async #dropConnection(code: SessionErrorCode, cause: string): Promise<void> {
    const connection = this.#connection;
    if (connection === null) return;
    this.#connection = null;
    this.#counts.connectionChanged();
    if (connection.hasState) {
      this.#lostState = new SessionError(
        code,
        `the temporary tables and PRAGMA settings of this connection are gone: ${cause}`,
        'create and set them again, then repeat the request',
      );
    }
    await connection.close().catch(() => undefined);
  }

  #reportLostState(): void {
    const error = this.#lostState;
    this.#lostState = null;
    if (error !== null) throw error;
  }

  // Transactions that the server has rolled back.

  /** As the client sees it. */
  get #isInTransaction(): boolean {
    return this.#lost?.isOpen === true || this.#connection?.isAutocommit === false;
  }

  #judge(request: RequestText): 'run' | 'pretend' {
    const lost = this.#lost;
    if (lost === null) return 'run';
    const verdict = lost.judge(request);
    if (lost.isOver) this.#lost = null;
    if (verdict === 'refuse') throw lost.report();
    return verdict;
  }

  #pretended(): ProgramResult {
    return { lsn: this.#seenLsn, isAutocommit: true };
  }

  #watchIdleTransaction(afterMs = this.#options.limits.writeTransactionIdleMs): void {
    if (!this.#isOpen || this.#connection === null || !this.#connection.holdsWriterLock) return;
    this.#idleTimer = this.#options.timers.after(afterMs, () => {
      this.#idleTimer = null;
      if (!this.#isOpen || this.#isBusy) return;
      if (this.#connection?.holdsUpWriters === true) void this.#start(() => this.#rollBackIdle());
      else this.#watchIdleTransaction(IDLE_LOOK_MS);
    });
  }

  async #rollBackIdle(): Promise<void> {
    const connection = this.#connection;
    if (connection === null || !connection.holdsWriterLock) return;
    const limitMs = this.#options.limits.writeTransactionIdleMs;
    this.#lost = new LostTransaction(
      'TRANSACTION_TIMEOUT',
      `the write transaction was rolled back: nothing happened in it for ${limitMs} ms, and others waited to write`,
    );
    let failed = false;
    try {
      await connection.run([ROLLBACK], {
        consistency: 'snapshot',
        onEvent: (event) => {
          if (event.kind === 'step-error') failed = true;
        },
      });
    } catch {
      failed = true;
    }
    // A connection that cannot roll back gives the lock back by closing; the next request opens another.
    if ((failed || !connection.isAutocommit) && this.#connection === connection) {
      await this.#dropConnection('UNAVAILABLE', 'it was closed to roll back its transaction');
    }
  }
}

/** How often a transaction that is idle for too long is held against those who may want to write by now. */
const IDLE_LOOK_MS = 250;

const ROLLBACK: Step = {
  statement: { sql: 'ROLLBACK', args: [], namedArgs: [], wantRows: false },
  condition: null,
};

function streamClosed(): SessionError {
  return new SessionError('STREAM_CLOSED', 'the stream is closed', 'open another one');
}

function runOptions(consistency: Consistency, signal: AbortSignal | undefined): Omit<RunOptions, 'onEvent'> {
  if (consistency === STRONG && signal === undefined) return STRONG_OPTIONS;
  const { level, minLsn, maxStalenessMs } = consistency;
  return {
    // A holder knows how stale it is only by its lease: it may have been deposed long ago.
    ...(maxStalenessMs === undefined ? { consistency: level } : { consistency: 'strong', maxStalenessMs }),
    ...(level === 'session' ? { minLsn } : null),
    ...(signal === undefined ? null : { signal }),
  };
}

const STRONG_OPTIONS: Omit<RunOptions, 'onEvent'> = { consistency: 'strong' };

const ENGINE_ENDED: ReadonlySet<ErrorCode> = new Set([
  'DEPOSED',
  'UNAVAILABLE',
  'BACKTRACKED',
  'VOLUME_DROPPED',
]);

/** Why the engine ended, even if that left a commit's outcome unknown; null: the error has another cause. */
function engineEnd(error: unknown): TidemarkError | null {
  const cause = isTidemarkError(error, 'OUTCOME_UNKNOWN') ? error.cause : error;
  return isTidemarkError(cause) && ENGINE_ENDED.has(cause.code) ? cause : null;
}

async function pretendStep(onEvent: (event: ProgramEvent) => void | Promise<void>): Promise<void> {
  await onEvent({ kind: 'step-begin', step: 0, columns: [] });
  await onEvent(NOTHING_DONE);
}
