/**
 * Implements EngineConnection on the main thread. It starts a client's batches in order (placement.ts says where), and
 * BatchRun releases their results.
 */
import { assert } from '../../../src/base/assert.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { TracedCommit } from '../../log/commit-trace.ts';
import {
  type ChangesetOutcome,
  type ChangesetPart,
  type ConflictPolicy,
  type MergeConnection,
  type BatchResult,
  type RunOptions,
  SqlFailure,
  type StatementDescription,
  type Step,
} from '../api.ts';
import type { LargeCommitSource } from '../large-commit-source.ts';
import { interrupted, nothingWritten } from '../outcome.ts';
import { type FinishedRun, type OutputMessage, BatchRun } from '../batch-run.ts';
import type { RunningBatch, RunningBatches } from '../running-batches.ts';
import { EVERY_RUN } from '../shared-state.ts';
import { mayReadWriteCounts } from '../sql/text.ts';
import { BatchUse, type StatementMeter } from '../statement-use.ts';
import type { BatchSource, ConnectionOptions } from '../worker-messages.ts';
import { Placement, type PlacementLink } from './placement.ts';
import type { ExternalService } from '../external-service.ts';

export interface ConnectionLink extends PlacementLink {
  readonly running: RunningBatches;
  /** Receives statement metrics. If absent, none are collected. */
  readonly meter?: StatementMeter;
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
  /** Returns a promise that resolves when the drain is over, or null if the batch need not wait for that. */
  draining(source: BatchSource): Promise<void> | null;
  /** Returns true once the engine has ended completely and ignores the worker's messages. */
  isOver(): boolean;
  /** Reports that the worker has released the connection. */
  closed(connection: ClientConnection): void;
}

type Consistency = Pick<RunOptions, 'consistency' | 'minLsn' | 'signal' | 'onReceipt' | 'attendance'>;

export class ClientConnection implements MergeConnection {
  readonly id: number;
  readonly slot: number;
  /** True from `renew` until the next batch. */
  isUnused = false;
  readonly #link: ConnectionLink;
  readonly #placement: Placement;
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
  /** The entry of an open transaction in the list of statements, while it runs nothing. */
  #idle: RunningBatch | null = null;
  /** Set once an operator has ended the idle transaction, and with it the connection. */
  #killed: TidemarkError | null = null;
  #closing: Promise<void> | null = null;
  #closed: (() => void) | null = null;

  constructor(link: ConnectionLink, id: number, slot: number, options: ConnectionOptions) {
    this.#link = link;
    this.id = id;
    this.slot = slot;
    this.#placement = new Placement(link, this, options);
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
    if (options.isTraced === true) return this.#runTraced(steps, options);
    const { lsn } = await this.#run(
      { kind: 'steps', steps, jsonForm: options.jsonForm },
      options,
      options.onEvent,
    );
    return { lsn, isAutocommit: this.isAutocommit, isShort: this.#placement.isOnMainThread };
  }

  async #runTraced(steps: readonly Step[], options: RunOptions): Promise<BatchResult> {
    let commit: TracedCommit | undefined;
    try {
      const { lsn } = await this.#run({ kind: 'steps', steps }, options, options.onEvent, (cpl) => {
        commit ??= this.#link.volume.trace?.(cpl);
      });
      return { lsn, isAutocommit: this.isAutocommit, trace: (await commit?.finish()) ?? null };
    } finally {
      commit?.stop();
    }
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
    this.isUnused = true;
    this.#placement.renew();
  }

  /** Closes an unused connection. A client that comes back to it finds its volume again, as after a take-over. */
  giveWay(): void {
    this.#killed = new TidemarkError('DEPOSED', 'the idle connection was closed to make room for another');
    void this.close();
    this.onDisconnected();
  }

  interrupt(): void {
    const first = this.#runs.keys().next();
    if (first.done !== true) this.#cancel(first.value);
  }

  onUnattended(isAbandoned: boolean): void {
    for (const run of this.#runs.keys())
      this.#placement.send({ kind: 'unattended', connection: this.id, run, isAbandoned });
  }

  close(): Promise<void> {
    this.#unlistIdle();
    this.#closing ??= new Promise<void>((resolve) => {
      this.#closed = resolve;
      const isInThread = this.#placement.leaveMainThread();
      if (isInThread) this.#link.interrupt(this.slot, EVERY_RUN);
      // While the engine shuts down, the worker still finishes and reports the commits it has started.
      if (!isInThread || this.#link.isOver()) this.onDisconnected();
      else this.#link.send({ kind: 'disconnect', connection: this.id });
    });
    return this.#closing;
  }

  // The engine calls the following methods for messages from the worker.

  onCommitted(run: number, cpl: Lsn, redoBytes: number): void {
    this.#runs.get(run)?.committed(cpl, redoBytes);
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

  async onExternalRequest(run: number, request: unknown, service: ExternalService): Promise<void> {
    const response = await this.#runs.get(run)?.callExternal(service, request);
    if (response !== undefined)
      this.#link.send({ kind: 'external-response', connection: this.id, run, response });
  }

  /** Fails a batch that no thread has taken. An interrupted one ends as it would have in a thread. */
  onRefused(run: number, source: BatchSource, reason: TidemarkError): void {
    if (source.kind === 'transaction') this.onTransactionLost();
    if (reason.code !== 'INTERRUPTED') {
      this.#runs.get(run)?.abandon(reason);
      return;
    }
    const error = { code: 'SQLITE_INTERRUPT', message: 'interrupted', extendedCode: null, offset: null };
    const state = {
      isAutocommit: this.#isAutocommit,
      holdsWriterLock: this.#holdsWriterLock,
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
    onCommit?: (cpl: Lsn) => void,
  ): Promise<FinishedRun> {
    const { consistency, minLsn, signal } = options;
    this.isUnused = false;
    if (consistency === 'session' && minLsn !== undefined && minLsn > this.#link.volume.vdl) {
      await this.#inOrder(() => this.#awaitToken(minLsn));
    } else if (this.#waits > 0) {
      await this.#inOrder(() => Promise.resolve());
    }
    const draining = this.isAtRest ? this.#link.draining(source) : null;
    if (draining !== null) await draining;
    const ended = this.#killed ?? this.#link.ended() ?? (this.#closing === null ? null : closedConnection());
    if (ended !== null) throw ended;
    if (signal?.aborted === true) throw interrupted();

    if (this.#isAutocommit && readsCounts(source)) this.#link.onCountsRead();
    const id = this.#link.nextRun();
    const { meter } = this.#link;
    const use = meter?.isMeasuring === true ? new BatchUse(meter, source) : null;
    const run = new BatchRun({
      volume: this.#link.volume,
      isStrong: consistency === 'strong',
      steps: source.kind === 'steps' ? source.steps : undefined,
      onEvent,
      onCommit,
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
      this.#placement.start(id, source, this.#runs.size === 1);
      options.attendance?.watch(this);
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
      throw badRequest(`LSN ${minLsn} was never issued by volume '${volume.name}'`, {
        nextStep: 'Send the LSN of an earlier result from the same volume, or omit it.',
      });
    }
    await volume.whenDurable(minLsn).catch((error: unknown) => Promise.reject(nothingWritten(error)));
  }

  #cancel(run: number): void {
    if (this.#link.ended() !== null || !this.#runs.has(run)) return;
    this.#cancelled.add(run);
    this.#interruptFirst();
    this.#placement.send({ kind: 'cancel', connection: this.id, run });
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
