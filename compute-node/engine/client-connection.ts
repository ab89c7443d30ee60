/**
 * EngineConnection on the main thread: programs go to the worker in order, and their outcome comes back
 * through ProgramRun.
 */
import { assert } from '../../src/base/assert.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import {
  type ChangesetOutcome,
  type ConflictPolicy,
  type MergeConnection,
  type ProgramResult,
  type RunOptions,
  SqlFailure,
  type StatementDescription,
  type Step,
} from './api.ts';
import { interrupted } from './outcome.ts';
import { type FinishedRun, type OutputMessage, ProgramRun } from './program-run.ts';
import type { RunningPrograms } from './running-programs.ts';
import { EVERY_RUN } from './shared-state.ts';
import { ProgramUse, type StatementMeter } from './statement-use.ts';
import type { ProgramSource, ToWorker } from './worker-messages.ts';

export interface ConnectionLink {
  readonly volume: VolumeLog;
  readonly running: RunningPrograms;
  /** Absent: nobody measures. */
  readonly meter?: StatementMeter;
  send(message: ToWorker): void;
  /** Ids of programs: 32-bit, unique among those under way. */
  nextRun(): number;
  /** `run`: one program, or EVERY_RUN. */
  interrupt(slot: number, run: number): void;
  /** By others than its owner. */
  isWriterLockWanted(): boolean;
  /** Why nothing can be run any more. */
  ended(): TidemarkError | null;
  /** Resolves once `ended` says why; null: nothing is coming to its end. */
  draining(): Promise<void> | null;
  /** Nor will the worker be heard any more. */
  isOver(): boolean;
  /** The worker has let the connection go. */
  closed(connection: ClientConnection): void;
}

type Consistency = Pick<RunOptions, 'consistency' | 'minLsn' | 'signal'>;

export class ClientConnection implements MergeConnection {
  readonly id: number;
  readonly slot: number;
  readonly #link: ConnectionLink;
  /** In the order in which they were sent; the first one is running. */
  readonly #runs = new Map<number, ProgramRun>();
  /** Of those. */
  readonly #cancelled = new Set<number>();
  /** Calls wait for the one before to be sent. */
  #sending: Promise<unknown> = Promise.resolve();
  #waits = 0;
  #isAutocommit = true;
  /** The worker has rolled the transaction back, and refuses statements until the client ends it. */
  #isLost = false;
  #holdsWriterLock = false;
  #hasState = false;
  #closing: Promise<void> | null = null;
  #closed: (() => void) | null = null;

  constructor(link: ConnectionLink, id: number, slot: number) {
    this.#link = link;
    this.id = id;
    this.slot = slot;
  }

  get isAutocommit(): boolean {
    return this.#isAutocommit && !this.#isLost;
  }

  get hasEnded(): boolean {
    return this.#link.ended() !== null;
  }

  get hasState(): boolean {
    return this.#hasState;
  }

  /** Nothing runs on it, and nothing is open. */
  get isAtRest(): boolean {
    return this.#runs.size === 0 && this.#isAutocommit;
  }

  get holdsWriterLock(): boolean {
    return this.#holdsWriterLock;
  }

  get holdsUpWriters(): boolean {
    return this.#holdsWriterLock && this.#link.isWriterLockWanted();
  }

  async run(steps: readonly Step[], options: RunOptions): Promise<ProgramResult> {
    const { lsn } = await this.#run({ kind: 'steps', steps }, options, options.onEvent);
    return { lsn, isAutocommit: this.isAutocommit };
  }

  async runScript(sql: string, options: Omit<RunOptions, 'onEvent'>): Promise<ProgramResult> {
    const { lsn, done } = await this.#run({ kind: 'script', sql }, options, null);
    if (done.error !== null) throw new SqlFailure(done.error);
    return { lsn, isAutocommit: this.isAutocommit };
  }

  async describe(sql: string): Promise<StatementDescription> {
    const { done } = await this.#run({ kind: 'describe', sql }, { consistency: 'strong' }, null);
    if (done.error !== null) throw new SqlFailure(done.error);
    assert(done.description !== null, 'a description without one');
    return done.description;
  }

  async applyChangeset(changeset: Uint8Array, policy: ConflictPolicy): Promise<ChangesetOutcome> {
    const source: ProgramSource = { kind: 'changeset', changeset, policy };
    const { done } = await this.#run(source, { consistency: 'strong' }, null);
    if (done.error !== null) throw new SqlFailure(done.error);
    assert(done.changeset !== null, 'a changeset without an outcome');
    return done.changeset;
  }

  renew(): void {
    this.#hasState = false;
    if (this.#link.ended() === null) this.#link.send({ kind: 'renew', connection: this.id });
  }

  interrupt(): void {
    const first = this.#runs.keys().next();
    if (first.done !== true) this.#cancel(first.value);
  }

  close(): Promise<void> {
    this.#closing ??= new Promise<void>((resolve) => {
      this.#closed = resolve;
      this.#link.interrupt(this.slot, EVERY_RUN);
      // While the engine is leaving, the worker still commits what it has begun, and says so.
      if (this.#link.isOver()) this.onDisconnected();
      else this.#link.send({ kind: 'disconnect', connection: this.id });
    });
    return this.#closing;
  }

  // From the worker.

  onCommitted(run: number, redoBytes = 0): void {
    this.#runs.get(run)?.committed(redoBytes);
  }

  /** `credit`: for output that is not of the thread where the program runs. */
  onOutput(message: OutputMessage, confirm: () => Promise<void>, credit?: (bytes: number) => void): void {
    this.#runs.get(message.run)?.accept(message, confirm, credit);
  }

  onTransactionLost(): void {
    this.#isAutocommit = true;
    this.#isLost = true;
    this.#holdsWriterLock = false;
  }

  onDisconnected(): void {
    // Mostly nobody is left to be told; an error costs as much as a select.
    if (this.#runs.size > 0) this.end(new TidemarkError('INTERRUPTED', 'the connection was closed'));
    else this.#isOver();
    this.#link.closed(this);
  }

  /**
   * The engine, or this connection, is over. A transaction that was open stays known as one, so that nobody
   * goes on with it elsewhere.
   */
  end(reason: TidemarkError): void {
    for (const run of this.#runs.values()) run.abandon(reason);
    this.#isOver();
  }

  #isOver(): void {
    this.#holdsWriterLock = false;
    // The worker will not say any more that it has let this connection go.
    this.#closed?.();
  }

  async #run(
    source: ProgramSource,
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
    const ended = this.#link.ended() ?? (this.#closing === null ? null : closedConnection());
    if (ended !== null) throw ended;
    if (signal?.aborted === true) throw interrupted();

    const id = this.#link.nextRun();
    const { meter } = this.#link;
    const use = meter?.isMeasuring === true ? new ProgramUse(meter) : null;
    const run = new ProgramRun({
      volume: this.#link.volume,
      isStrong: consistency === 'strong',
      onEvent,
      ...(use === null ? null : { use }),
      credit: (bytes) => {
        if (this.#link.ended() === null) {
          this.#link.send({ kind: 'credit', connection: this.id, run: id, bytes });
        }
      },
      cancel: () => this.#cancel(id),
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
    const listed = this.#link.running.begin(source, run);
    const onAbort = (): void => run.fail(interrupted());
    signal?.addEventListener('abort', onAbort, { once: true });
    this.#link.send({ kind: 'run', connection: this.id, run: id, source });
    try {
      return await run.finished;
    } finally {
      signal?.removeEventListener('abort', onAbort);
      this.#runs.delete(id);
      if (this.#cancelled.delete(id)) this.#interruptFirst();
      this.#link.running.end(listed);
      use?.tell(source);
    }
  }

  /** A program that waits before it is sent holds up those that are called after it. */
  async #inOrder(wait: () => Promise<void>): Promise<void> {
    this.#waits += 1;
    const turn = this.#sending.then(wait);
    this.#sending = turn.catch(() => {});
    try {
      await turn;
    } finally {
      this.#waits -= 1;
    }
  }

  async #awaitToken(minLsn: Lsn): Promise<void> {
    const { volume } = this.#link;
    // One that nobody here has given out may be of a newer writer.
    if (minLsn > volume.headLsn) await volume.confirmReadable();
    if (minLsn > volume.headLsn) {
      throw new TidemarkError('BAD_REQUEST', `LSN ${minLsn} was never given out by volume '${volume.name}'`, {
        nextStep: 'Send the LSN of an earlier result of the same volume, or none.',
      });
    }
    await volume.whenDurable(minLsn);
  }

  #cancel(run: number): void {
    if (this.#link.ended() !== null || !this.#runs.has(run)) return;
    this.#cancelled.add(run);
    this.#interruptFirst();
    this.#link.send({ kind: 'cancel', connection: this.id, run });
  }

  /** One at a time can be told: the next one once that has ended. */
  #interruptFirst(): void {
    if (this.#closing !== null || this.#cancelled.size === 0) return;
    for (const run of this.#runs.keys()) {
      if (!this.#cancelled.has(run)) continue;
      this.#link.interrupt(this.slot, run);
      return;
    }
  }
}

function closedConnection(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'the connection was closed', { nextStep: 'Open a new one.' });
}
