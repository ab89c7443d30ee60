/**
 * Implements EngineConnection on the main thread. It tries each batch on the short path, and otherwise sends it to the
 * worker, in order. Either way, BatchRun releases the results. The client's state goes with its batches.
 */
import { assert } from '../../../src/base/assert.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, toLsn } from '../../../src/log/lsn.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import {
  type ChangesetOutcome,
  type ChangesetPart,
  type ConflictPolicy,
  type ConnectOptions,
  type MergeConnection,
  type BatchResult,
  type JsonForm,
  type RunOptions,
  type ShortResult,
  SqlFailure,
  type StatementDescription,
  type Step,
} from '../api.ts';
import type { ClientMemory } from '../client-memory.ts';
import type { LargeCommitSource } from '../large-commit-source.ts';
import type { ModelProvider, ModelRequest } from '../model-calls.ts';
import { interrupted, nothingWritten } from '../outcome.ts';
import { type FinishedRun, type OutputMessage, BatchRun } from '../batch-run.ts';
import type { RunningBatch, RunningBatches } from '../running-batches.ts';
import { EVERY_RUN } from '../shared-state.ts';
import type { Success } from '../short-path/attempt-runner.ts';
import type { ShortClient, ShortVolume } from '../short-path/short-volume.ts';
import { mayReadWriteCounts } from '../sql/text.ts';
import { BatchUse, type StatementMeter } from '../statement-use.ts';
import type { BatchSource, ConnectionOptions, ToWorker } from '../worker-messages.ts';

export interface ConnectionLink {
  readonly volume: VolumeLog;
  readonly running: RunningBatches;
  /** Null if all batches of the connection run in a SQL thread. */
  readonly short: ShortVolume | null;
  /** Returns the state in which the worker has left a connection, or undefined while it has work. */
  memoryOf(connection: number): ClientMemory | null | undefined;
  /** Receives statement metrics. If absent, none are collected. */
  readonly meter?: StatementMeter;
  send(message: ToWorker): void;
  /** Returns a 32-bit batch id that is unique among the running batches. */
  nextRun(): number;
  /** Returns the pages that the transaction of batch `run` has changed, if that batch is writing, or else 0. */
  changedPages(run: number): number;
  /** Ends the engine if the thread is still in batch `run`, and has not noticed its interrupt. */
  endIfStuck(run: number): void;
  /** Interrupts the batch with id `run`, or all of the connection's batches for EVERY_RUN. */
  interrupt(slot: number, run: number): void;
  /** Reports a batch outside a transaction that may call `last_insert_rowid()`, `changes()` or `total_changes()`. */
  onCountsRead(): void;
  /** Returns true if a connection other than the lock's owner has requested the writer lock. */
  isWriterLockWanted(): boolean;
  /** Returns the reason why the engine accepts no more batches, or null while it does. */
  ended(): TidemarkError | null;
  /** Returns a promise that resolves when the drain is over, or null if the engine is not draining. */
  draining(): Promise<void> | null;
  /** Returns true once the engine has ended completely and ignores the worker's messages. */
  isOver(): boolean;
  /** Keeps the worker's connection for another client. Returns false if it must be disconnected instead. */
  park(connection: ClientConnection): boolean;
  /** Reports that the worker has released the connection. */
  closed(connection: ClientConnection): void;
}

/** What identifies a connection in the SQL thread. */
export interface ConnectionPlace {
  readonly id: number;
  readonly slot: number;
  readonly threadOptions: ConnectionOptions;
}

type Consistency = Pick<RunOptions, 'consistency' | 'minLsn' | 'signal' | 'onReceipt' | 'attendance'>;

const STRONG: Consistency = { consistency: 'strong' };

export class ClientConnection implements MergeConnection, ShortClient {
  readonly id: number;
  readonly slot: number;
  readonly options: ConnectOptions;
  readonly threadOptions: ConnectionOptions;
  readonly #link: ConnectionLink;
  /** The unfinished batches in the order sent. The first one is running. */
  readonly #runs = new Map<number, BatchRun>();
  /** The ids in `#runs` that were cancelled. */
  readonly #cancelled = new Set<number>();
  /** The tail of a promise chain that makes each call wait until the previous one was sent. */
  #sending: Promise<unknown> = Promise.resolve();
  #waits = 0;
  #isAutocommit = true;
  /** True if the worker rolled the transaction back and refuses statements until the client ends it. */
  #isLost = false;
  #holdsWriterLock = false;
  #hasState = false;
  /** True if the worker must forget the connection's previous client before the next batch. */
  #isRenewed = false;
  #isSpare = false;
  /** The client's state, which is null for a new client. It is undefined if the worker has run the last batch. */
  #memory: ClientMemory | null | undefined = null;
  /** The entry of an open transaction in the list of statements, while it runs nothing. */
  #idle: RunningBatch | null = null;
  /** Set once an operator has ended the idle transaction, and with it the connection. */
  #killed: TidemarkError | null = null;
  #closing: Promise<void> | null = null;
  #closed: (() => void) | null = null;

  constructor(link: ConnectionLink, { id, slot, threadOptions }: ConnectionPlace, options: ConnectOptions) {
    this.threadOptions = threadOptions;
    this.options = options;
    this.#link = link;
    this.id = id;
    this.slot = slot;
  }

  get isAutocommit(): boolean {
    return this.#isAutocommit && !this.#isLost;
  }

  get hasEnded(): boolean {
    return (this.#killed ?? this.#link.ended()) !== null;
  }

  get hasState(): boolean {
    return this.#hasState;
  }

  /** True if no batch is running and no transaction is open. */
  get isAtRest(): boolean {
    return this.#runs.size === 0 && this.#isAutocommit;
  }

  get holdsWriterLock(): boolean {
    return this.#holdsWriterLock;
  }

  get holdsUpWriters(): boolean {
    return this.#holdsWriterLock && this.#link.isWriterLockWanted();
  }

  async run(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    const { lsn } = await this.#run(
      { kind: 'steps', steps, jsonForm: options.jsonForm },
      options,
      options.onEvent,
    );
    return { lsn, isAutocommit: this.isAutocommit, isShort: this.#memory != null };
  }

  tryShort(steps: readonly Step[], jsonForm: JsonForm | undefined): ShortResult | null {
    const { short, volume, meter } = this.#link;
    if (short === null || this.hasEnded || this.#closing !== null || this.#link.draining() !== null)
      return null;
    const source = { kind: 'steps', steps, jsonForm } as const;
    const id = this.#link.nextRun();
    const use = meter?.isMeasuring === true ? new BatchUse(meter, source) : null;
    const success = short.runEarly(this, id, source);
    if (success === null) return null;
    const { events, lsn, seenLsn = lsn } = success.output;
    let released: ShortResult['released'];
    if (success.changes === null && lsn <= volume.vdl) {
      const onConfirmed = (): Lsn => {
        if (use !== null) for (const event of events) use.note(event);
        use?.report(source);
        return toLsn(Math.min(seenLsn, volume.vdl));
      };
      released = volume.confirmReadable().then(onConfirmed, () => null);
    } else {
      const onFailed = (error: unknown): null => {
        if (success.changes === null) return null;
        throw error;
      };
      const run = this.#track(id, source, STRONG, ignore, use, () => this.#accept(success));
      released = run.then((finished) => finished.lsn, onFailed);
    }
    return { volume: volume.volume, events, released };
  }

  becomeSpare(): boolean {
    this.#isSpare = true;
    return true;
  }

  get canBeSpared(): boolean {
    return this.#isSpare && this.isAtRest;
  }

  /** Closes a spare connection, whose place a client needs. */
  giveWay(): void {
    this.#killed = closedConnection();
    void this.close();
  }

  async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<BatchResult> {
    const { lsn, done, isUncommitted } = await this.#run({ kind: 'script', sql }, options, null);
    if (done.error !== null) throw new SqlFailure(done.error, isUncommitted);
    return { lsn, isAutocommit: this.isAutocommit };
  }

  async describe(sql: string): Promise<StatementDescription> {
    const { done } = await this.#run({ kind: 'describe', sql }, { consistency: 'strong' }, null);
    if (done.error !== null) throw new SqlFailure(done.error);
    assert(done.description !== null, 'a describe request returned no description');
    return done.description;
  }

  async stageChangeset(part: ChangesetPart): Promise<void> {
    const { done } = await this.#run(
      { kind: 'changeset', part, policy: null },
      { consistency: 'strong' },
      null,
    );
    if (done.error !== null) throw new SqlFailure(done.error);
  }

  async applyChangeset(part: ChangesetPart, policy: ConflictPolicy): Promise<ChangesetOutcome> {
    const source: BatchSource = { kind: 'changeset', part, policy };
    const { done } = await this.#run(source, { consistency: 'strong' }, null);
    if (done.error !== null) throw new SqlFailure(done.error);
    assert(done.changeset !== null, 'applying a changeset returned no outcome');
    return done.changeset;
  }

  renew(): void {
    this.#hasState = false;
    this.#isRenewed = true;
    this.#memory = null;
  }

  knownMemory(): ClientMemory | null | undefined {
    return this.#memory === undefined ? this.#link.memoryOf(this.id) : this.#memory;
  }

  interrupt(): void {
    const first = this.#runs.keys().next();
    if (first.done !== true) this.#cancel(first.value);
  }

  onUnattended(isAbandoned: boolean): void {
    for (const run of this.#runs.keys())
      this.#link.send({ kind: 'unattended', connection: this.id, run, isAbandoned });
  }

  close(): Promise<void> {
    this.#unlistIdle();
    this.#closing ??= new Promise<void>((resolve) => {
      const isClean = this.isAtRest && !this.#isLost && !this.#hasState;
      if (isClean && this.#link.park(this)) return resolve();
      this.#closed = resolve;
      this.#link.interrupt(this.slot, EVERY_RUN);
      // While the engine shuts down, the worker still finishes and reports the commits it has started.
      if (this.#link.isOver()) this.onDisconnected();
      else this.#link.send({ kind: 'disconnect', connection: this.id });
    });
    return this.#closing;
  }

  // The engine calls the following methods for messages from the worker.

  onCommitted(run: number, redoBytes = 0): void {
    this.#runs.get(run)?.committed(redoBytes);
  }

  onLargeCommit(run: number, commit: LargeCommitSource): void {
    this.#runs.get(run)?.committing(commit);
  }

  /** Accepts a batch's output. `credit` is given if the output comes from a reader thread. */
  onOutput(message: OutputMessage, confirm: () => Promise<void>, credit?: (bytes: number) => void): void {
    const run = this.#runs.get(message.run);
    if (run === undefined) return;
    // The session must know this before the client has taken the output, because the client may have vanished.
    this.#holdsWriterLock = (message.done ?? message).holdsWriterLock === true;
    run.accept(message, confirm, credit);
  }

  async onModelRequest(run: number, request: ModelRequest, models: ModelProvider): Promise<void> {
    const response = await this.#runs.get(run)?.awaitModels((signal) => models.call(request, signal));
    if (response !== undefined)
      this.#link.send({ kind: 'model-response', connection: this.id, run, response });
  }

  /** Fails a batch that no thread has taken. An interrupted one ends as it would have in a thread. */
  onRefused(run: number, source: BatchSource, reason: TidemarkError): void {
    if (reason.code !== 'INTERRUPTED') {
      this.#runs.get(run)?.abandon(reason);
      return;
    }
    const error = { code: 'SQLITE_INTERRUPT', message: 'interrupted', extendedCode: null, offset: null };
    const state = {
      isAutocommit: true,
      holdsWriterLock: false,
      hasState: this.#hasState,
      isLost: this.#isLost,
    };
    const output: OutputMessage = {
      kind: 'output',
      connection: this.id,
      run,
      events:
        source.kind === 'steps' && source.steps.length > 0 ? [{ kind: 'step-error', step: 0, error }] : [],
      lsn: this.#link.volume.vdl,
      needsConfirmation: false,
      bytes: 0,
      done: { ...state, error: source.kind === 'steps' ? null : error, description: null, changeset: null },
    };
    this.onOutput(output, () => Promise.resolve());
  }

  onTransactionLost(): void {
    this.#unlistIdle();
    this.#isAutocommit = true;
    this.#isLost = true;
    this.#holdsWriterLock = false;
  }

  onDisconnected(): void {
    // Usually no batch is left to fail, and creating an error costs as much as running a SELECT.
    if (this.#runs.size > 0) this.end(new TidemarkError('INTERRUPTED', 'the connection was closed'));
    else this.#isOver();
    this.#link.closed(this);
  }

  /**
   * Fails all batches because the engine or this connection has ended. An open transaction is still reported
   * as open, so that it cannot be continued on another connection.
   */
  end(reason: TidemarkError): void {
    for (const run of this.#runs.values()) run.abandon(reason);
    this.#isOver();
  }

  #isOver(): void {
    this.#unlistIdle();
    this.#holdsWriterLock = false;
    // No `disconnected` message will follow, so resolve a pending `close` here.
    this.#closed?.();
  }

  async #run(
    source: BatchSource,
    options: Consistency,
    onEvent: RunOptions['onEvent'] | null,
  ): Promise<FinishedRun> {
    const { consistency, minLsn, signal } = options;
    if (consistency === 'session' && minLsn !== undefined && minLsn > this.#link.volume.vdl) {
      await this.#inOrder(() => this.#awaitToken(minLsn));
    } else if (this.#waits > 0) {
      await this.#inOrder(() => Promise.resolve());
    }
    const draining = this.isAtRest ? this.#link.draining() : null;
    if (draining !== null) await draining;
    const ended = this.#killed ?? this.#link.ended() ?? (this.#closing === null ? null : closedConnection());
    if (ended !== null) throw ended;
    if (signal?.aborted === true) throw interrupted();

    if (this.#isAutocommit && readsCounts(source)) this.#link.onCountsRead();
    const id = this.#link.nextRun();
    const { meter } = this.#link;
    const use = meter?.isMeasuring === true ? new BatchUse(meter, source) : null;
    return await this.#track(id, source, options, onEvent, use, () => {
      if (!this.#runHere(id, source)) this.#runInThread(id, source);
      options.attendance?.watch(this);
    });
  }

  /** Lists the batch, calls `start`, and releases the output. */
  async #track(
    id: number,
    source: BatchSource,
    options: Consistency,
    onEvent: RunOptions['onEvent'] | null,
    use: BatchUse | null,
    start: () => void,
  ): Promise<FinishedRun> {
    const { consistency, signal } = options;
    const run = new BatchRun({
      volume: this.#link.volume,
      isStrong: consistency === 'strong',
      steps: source.kind === 'steps' ? source.steps : undefined,
      onEvent,
      ...(use === null ? null : { use }),
      credit: (bytes) => {
        if (this.#link.ended() === null) {
          this.#link.send({ kind: 'credit', connection: this.id, run: id, bytes });
        }
      },
      cancel: () => this.#cancel(id),
      endIfStuck: () => this.#link.endIfStuck(id),
      changedPages: () => this.#link.changedPages(id),
      onDone: (done) => {
        const { isAutocommit, holdsWriterLock, hasState = false, isLost = false } = done;
        use?.end(done);
        this.#hasState = hasState;
        this.#isAutocommit = isAutocommit;
        this.#isLost = isLost;
        this.#holdsWriterLock = holdsWriterLock;
      },
    });
    this.#runs.set(id, run);
    this.#unlistIdle();
    const listed = this.#link.running.begin(source, run);
    const onAbort = (): void => run.fail(interrupted());
    signal?.addEventListener('abort', onAbort, { once: true });
    try {
      start();
      return await run.finished;
    } finally {
      signal?.removeEventListener('abort', onAbort);
      this.#runs.delete(id);
      if (this.#cancelled.delete(id)) this.#interruptFirst();
      this.#link.running.end(listed);
      if (!this.#isAutocommit) this.#listIdle(source);
      use?.report(source);
      const { script, steps } = run.counts;
      options.onReceipt?.({
        volume: this.#link.volume.volume,
        script,
        steps,
        isUncommitted: run.isUncommitted,
      });
    }
  }

  #runHere(run: number, source: BatchSource): boolean {
    const { short } = this.#link;
    const isFree = this.#runs.size === 1 && this.isAutocommit;
    const success = short?.run(isFree ? this : null, run, source) ?? null;
    if (success === null) return false;
    this.#memory = success.memory;
    this.#accept(success);
    return true;
  }

  #accept({ output, changes }: Success): void {
    const { short, volume } = this.#link;
    if (changes !== null) {
      this.onCommitted(output.run, changes.length);
      short?.submit(changes);
    }
    this.onOutput(output, () => volume.confirmReadable());
  }

  #runInThread(run: number, source: BatchSource): void {
    const { id: connection } = this;
    const memory = this.#memory;
    if (this.#isRenewed) this.#link.send({ kind: 'renew', connection });
    if (memory != null) {
      const state = { connection, memory, hasState: this.#hasState, lost: null };
      this.#link.send({ kind: 'resume', connection, state });
    }
    this.#isRenewed = false;
    this.#memory = undefined;
    this.#link.send({ kind: 'run', connection, run, source });
  }

  #listIdle(last: BatchSource): void {
    if (this.#runs.size > 0 || this.#closing !== null || this.hasEnded) return;
    this.#idle = this.#link.running.beginIdle(last, () => {
      this.#killed = new TidemarkError(
        'UNAVAILABLE',
        'an operator of the compute node has cancelled the idle transaction',
      );
      void this.close();
    });
  }

  #unlistIdle(): void {
    if (this.#idle !== null) this.#link.running.end(this.#idle);
    this.#idle = null;
  }

  /** Runs `wait` in call order, so that a batch that waits before it is sent also delays later batches. */
  async #inOrder(wait: () => Promise<void>): Promise<void> {
    this.#waits += 1;
    const waiting = this.#sending.then(wait);
    this.#sending = waiting.catch(() => {});
    try {
      await waiting;
    } finally {
      this.#waits -= 1;
    }
  }

  async #awaitToken(minLsn: Lsn): Promise<void> {
    const { volume } = this.#link;
    // An LSN beyond this node's head may come from a newer writer.
    if (minLsn > volume.headLsn) await volume.confirmReadable();
    if (minLsn > volume.headLsn) {
      throw new TidemarkError('BAD_REQUEST', `LSN ${minLsn} was never issued by volume '${volume.name}'`, {
        nextStep: 'Send the LSN of an earlier result from the same volume, or omit it.',
      });
    }
    await volume.whenDurable(minLsn).catch((error: unknown) => Promise.reject(nothingWritten(error)));
  }

  #cancel(run: number): void {
    if (this.#link.ended() !== null || !this.#runs.has(run)) return;
    this.#cancelled.add(run);
    this.#interruptFirst();
    this.#link.send({ kind: 'cancel', connection: this.id, run });
  }

  /** Interrupts the first cancelled batch. The interrupt slot holds one id, so the others follow in turn. */
  #interruptFirst(): void {
    if (this.#closing !== null || this.#cancelled.size === 0) return;
    for (const run of this.#runs.keys()) {
      if (!this.#cancelled.has(run)) continue;
      this.#link.interrupt(this.slot, run);
      return;
    }
  }
}

function ignore(): void {}

function readsCounts(source: BatchSource): boolean {
  if (source.kind === 'script') return mayReadWriteCounts(source.sql);
  if (source.kind !== 'steps') return false;
  for (const { statement } of source.steps) if (mayReadWriteCounts(statement.sql)) return true;
  return false;
}

function closedConnection(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'the connection was closed', {
    nextStep: 'Open a new connection.',
  });
}
