/**
 * Tracks one running batch on the main thread. Its output arrives in pieces, and each piece is released to
 * the client once all of these hold:
 *
 * 1. VDL covers the highest CPL that the piece depends on.
 * 2. For a strong batch, output that none of its own MTRs covers was confirmed, after it was computed, to
 *    come from the volume's current writer.
 * 3. The client has consumed the earlier pieces.
 *
 * A batch that has committed but cannot deliver its result fails with OUTCOME_UNKNOWN instead of the cause
 * (outcome.ts). A failed batch releases no more output and no longer waits for the client or a quorum: it
 * ends as soon as the worker has stopped it.
 */
import { isTidemarkError, type TidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { type Lsn, toLsn } from '../../src/log/lsn.ts';
import type { VolumeLog } from '../log/volume-log.ts';
import { type BatchEvent, type RowCounts, type Step, StepCounts } from './api.ts';
import type { LargeCommitProgress, LargeCommitSource } from './large-commit-source.ts';
import { nothingWritten, outcomeUnknown, overloaded } from './outcome.ts';
import type { BatchUse } from './statement-use.ts';
import type { FromWorker, BatchDone } from './worker-messages.ts';
import type { ExternalService } from './external-service.ts';

export type OutputMessage = Extract<FromWorker, { readonly kind: 'output' }>;

export interface FinishedRun {
  readonly lsn: Lsn;
  readonly done: BatchDone;
  readonly isUncommitted: boolean;
}

interface Piece {
  readonly message: OutputMessage;
  readonly confirmation: Promise<void> | null;
  readonly credit: (bytes: number) => void;
  /** The number of its events that the client has been given. */
  delivered: number;
}

/** How long a killed statement may take to notice. A thread on a busy machine can wait over a second for a core. */
export const STOP_TIMEOUT_MS = 3_000;

interface BatchRunOptions {
  readonly volume: VolumeLog;
  readonly isStrong: boolean;
  /** Absent unless the batch consists of steps. */
  readonly steps?: readonly Step[] | undefined;
  readonly onEvent: ((event: BatchEvent) => void | Promise<void>) | null;
  /** Reports, for flow control, that `bytes` of output were delivered. */
  readonly credit: (bytes: number) => void;
  /** Cancels the rest of the batch. */
  readonly cancel: () => void;
  readonly changedPages?: () => number;
  /** Ends the batch by force if its thread has not noticed the cancellation. */
  readonly endIfStuck?: () => void;
  /** Collects the batch's metrics. If absent, none are collected. */
  readonly use?: BatchUse;
  /** Called with a commit's CPL before the volume gets its records. */
  readonly onCommit?: ((cpl: Lsn) => void) | undefined;
  /** Called when the worker has finished the batch, whether or not the result can be delivered. */
  readonly onDone: (done: BatchDone) => void;
}

export class BatchRun {
  readonly finished: Promise<FinishedRun>;
  /** What the worker has reported so far, whether or not the client gets it. */
  readonly counts: { steps?: StepCounts; script?: RowCounts } = {};
  readonly #options: BatchRunOptions;
  /** The queued output. The first piece is being released. */
  readonly #pieces: Piece[] = [];
  #resolve!: (result: FinishedRun) => void;
  #reject!: (error: unknown) => void;
  #isGiving = false;
  #isBeingTaken = false;
  #isOver = false;
  #hasCommitted = false;
  /** The batch's latest large commit. */
  #large: LargeCommitSource | null = null;
  /** Aborts the call of the external service that the batch is waiting for. */
  #externalCall: AbortController | null = null;
  #failure: { readonly error: unknown } | null = null;

  constructor(options: BatchRunOptions) {
    this.#options = options;
    this.finished = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** What the batch or its queued output is waiting for, or null. */
  get waitsFor(): 'client' | 'quorum' | 'model' | null {
    if (this.#externalCall !== null) return 'model';
    if (this.#pieces.length === 0) return null;
    return this.#isBeingTaken ? 'client' : 'quorum';
  }

  /** Records that the batch is submitting an MTR, which may become durable whatever happens next. */
  committed(cpl: Lsn, redoBytes: number): void {
    this.#hasCommitted = true;
    this.#options.onCommit?.(cpl);
    this.#options.use?.committed(redoBytes);
  }

  /** Records that the batch has begun a large commit, which may become durable unless it is abandoned. */
  committing(commit: LargeCommitSource): void {
    this.#hasCommitted ||= this.#large !== null;
    this.#large = commit;
    this.#options.onCommit?.(commit.cpl);
    this.#options.use?.committed(commit.count * PAGE_SIZE_BYTES);
    this.#cancelLargeIfKilled();
  }

  get isUncommitted(): boolean {
    return !this.#hasCommitted && this.#large === null;
  }

  get changedPages(): number {
    return this.#options.changedPages?.() ?? 0;
  }

  /** How far a large commit is sent, or null if the batch waits for none. */
  get commitProgress(): LargeCommitProgress | null {
    return this.#large !== null && this.#large.cpl > this.#options.volume.vdl ? this.#large.progress : null;
  }

  /** Calls the external service for the batch. The call is aborted if the batch ends first. */
  async callExternal(service: ExternalService, request: unknown): Promise<unknown> {
    const { use } = this.#options;
    const sinceMs = use?.nowMs() ?? 0;
    this.#externalCall = new AbortController();
    try {
      return await service.call(request, this.#externalCall.signal);
    } finally {
      use?.awaitedExternal(service, sinceMs);
      this.#externalCall = null;
    }
  }

  /** Queues output. Pieces posted together share `confirm`, which starts after all of them were computed. */
  accept(message: OutputMessage, confirm: () => Promise<void>, credit = this.#options.credit): void {
    this.#count(message);
    if (this.#failure !== null) {
      this.#options.use?.noteDropped(message.events);
      this.#settle(message, credit);
      return;
    }
    const confirmation = this.#options.isStrong && message.needsConfirmation ? confirm() : null;
    // Avoid an unhandled rejection: the confirmation may fail before this piece is released.
    confirmation?.catch(() => {});
    this.#pieces.push({ message, confirmation, credit, delivered: 0 });
    if (!this.#isGiving) void this.#give();
  }

  #count({ events, done }: OutputMessage): void {
    const { steps } = this.#options;
    if (done?.counts !== undefined) this.counts.script = done.counts;
    if (steps === undefined) return;
    this.counts.steps ??= new StepCounts();
    for (const event of events) this.counts.steps.add(event, steps);
  }

  /** Drops undelivered output, and fails the batch once the worker has stopped it. */
  fail(error: unknown): void {
    if (this.#failure !== null) return;
    this.#failure = { error };
    this.#cancelLargeIfKilled();
    this.#options.cancel();
    for (const { message, credit, delivered } of this.#pieces.splice(0)) {
      this.#options.use?.noteDropped(message.events.slice(delivered));
      this.#settle(message, credit);
    }
  }

  /** SQLite cannot interrupt one call of a function, such as `instr`. Force reopens the volume, so only an operator may use it. */
  onKilled(): void {
    setTimeout(() => this.#isOver || this.#options.endIfStuck?.(), STOP_TIMEOUT_MS).unref();
  }

  /** Fails the batch immediately, because the worker will send nothing more for it. */
  abandon(error: TidemarkError): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#externalCall?.abort();
    this.#rejectWith(this.#failure?.error ?? error);
  }

  /** Cancelling reopens the volume, so only an operator may do it, and not a client that goes away. */
  #cancelLargeIfKilled(): void {
    if (isTidemarkError(this.#failure?.error, 'KILLED')) this.#large?.cancel();
  }

  #rejectWith(error: unknown): void {
    const mayCommit = this.#hasCommitted || this.#large?.isAbandoned === false;
    const reason = this.#large?.refusal ?? error;
    // Rows that the batch has written in an open transaction stay there, so a retry would write them again.
    const hasWritten = ((this.counts.steps ?? this.counts.script)?.rowsWritten ?? 0) > 0;
    if (mayCommit) this.#reject(outcomeUnknown(reason));
    else this.#reject(hasWritten ? reason : nothingWritten(reason));
  }

  async #give(): Promise<void> {
    this.#isGiving = true;
    for (let piece = this.#pieces[0]; piece !== undefined; piece = this.#pieces[0]) {
      try {
        await this.#release(piece);
      } catch (error) {
        this.fail(error);
      }
      // `fail` has already settled every piece, including this one.
      if (this.#failure !== null) break;
      this.#pieces.shift();
      this.#settle(piece.message, piece.credit);
    }
    this.#isGiving = false;
  }

  /** Finishes a piece that was delivered or dropped. */
  #settle({ bytes, lsn, seenLsn = lsn, done }: OutputMessage, credit: Piece['credit']): void {
    if (done === null) credit(bytes);
    else this.#end(seenLsn, done);
  }

  async #release(piece: Piece): Promise<void> {
    const { message, confirmation } = piece;
    const { volume, onEvent, use } = this.#options;
    const sinceMs = use?.nowMs() ?? 0;
    if (message.lsn > volume.vdl) {
      // Skip the group-commit delay if the client may hold the writer lock: it continues only after this
      // response, and so do the lock's waiters.
      const allowsDelay = message.done?.holdsWriterLock === false;
      await volume.whenDurable(message.lsn, allowsDelay);
    }
    if (confirmation !== null) await confirmation;
    use?.awaitedQuorum(sinceMs);
    if (onEvent === null) return;
    for (const event of message.events) {
      if (this.#isOver || this.#failure !== null) return;
      piece.delivered += 1;
      use?.note(event);
      const taken = onEvent(event);
      if (taken === undefined) continue;
      const deliveredMs = use?.nowMs() ?? 0;
      this.#isBeingTaken = true;
      await taken;
      this.#isBeingTaken = false;
      use?.awaitedClient(deliveredMs);
    }
  }

  /**
   * Ends the batch. The client gets an LSN for later session reads: it is durable, never lower than the
   * previous one, and a commit boundary. The data that the client saw is the same there as at `seenLsn`.
   */
  #end(seenLsn: Lsn, done: BatchDone): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#externalCall?.abort();
    this.#options.onDone(done);
    const { isUncommitted } = this;
    if (this.#failure !== null) this.#rejectWith(this.#failure.error);
    else if (done.isRefused === true) this.#reject(overloaded(this.#options.volume.name));
    else this.#resolve({ lsn: toLsn(Math.min(seenLsn, this.#options.volume.vdl)), done, isUncommitted });
  }
}
