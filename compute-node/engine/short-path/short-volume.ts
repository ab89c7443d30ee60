/**
 * Decides whether a volume's batch may run on the main thread, and keeps that thread and the writer thread on one
 * history.
 *
 * Invariants
 * 1. The main thread writes only while the writer thread is at rest and has no work.
 * 2. Before the writer thread gets work, it gets the main thread's head, its pages above VDL and its open transaction.
 * 3. A batch that only reads runs at VDL, whatever the writer thread does.
 * 4. While a transaction is open on the main thread, nothing else commits.
 */
import { performance } from 'node:perf_hooks';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { EngineSettings } from '../../../src/register/settings.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import type { EngineLimits } from '../api.ts';
import type { IsSeen, SharedPages } from '../cache/shared-pages.ts';
import type { ClientMemory } from '../client-memory.ts';
import type { MtrIntake } from '../mtr-intake.ts';
import { unpackChanges } from '../mtr-packing.ts';
import type { SharedState } from '../shared-state.ts';
import type { BatchSource, ConnectionOptions, MovedTransaction, ToWorker } from '../worker-messages.ts';
import type { AttemptRunner, ShortBatch, Success } from './attempt-runner.ts';
import { ATTEMPT, type Decline } from './limits.ts';
import { OpenTransaction } from './open-transaction.ts';
import { type BatchPlan, planOf } from './plan.ts';
import { ShortPages } from './short-pages.ts';
import type { Guest, ShortPath } from './short-path.ts';

/** The writer thread's commits are repeated here for this long after the last attempt, unless they are large. */
const FOLLOWED_MS = 1_000;
const MAX_FOLLOWED = { bytes: 128 * 1_024, pages: 128 };
/** The writer thread runs a crowd's writes as cheaply, and beside the main thread. It then keeps them for a while. */
export const CROWD_COMMITS = 20;
const CROWDED_MS = 1_000;
/** A write with a shorter busy timeout would notice that it has waited here first. */
const PATIENT_MS = 1_000;

/** See volume/volume-threads.ts. */
interface VolumeThreads {
  readonly writer: { readonly isQuiet: boolean };
  readonly pages: SharedPages | null;
  noteUse(comingPages: number): void;
}

export interface ShortVolumeOptions {
  readonly volume: VolumeLog;
  readonly limits: EngineLimits;
  readonly shared: SharedState;
  readonly threads: VolumeThreads;
  readonly intake: MtrIntake;
  /** Returns false while only the writer thread knows the state, as during an import. */
  readonly mayRead: () => boolean;
  /** Returns false while only the writer thread knows the rules for a write: under a block, or in a deployment. */
  readonly mayWrite: () => boolean;
  readonly onUse: () => void;
}

/** See volume/placement.ts. */
export interface ShortClient {
  readonly id: number;
  readonly options: ConnectionOptions;
  readonly connection: {
    readonly isAutocommit: boolean;
    onCommitted(run: number, cpl: Lsn, redoBytes: number): void;
  };
  /** Returns undefined while only the writer thread knows the client's state. */
  knownMemory(): ClientMemory | null | undefined;
  onSuccess(success: Success): void;
  runInThread(run: number, source: BatchSource): void;
  continueInThread(start: ClientMemory | null, transaction: MovedTransaction): void;
}

export interface ShortRequest {
  readonly client: ShortClient;
  readonly run: number;
  readonly source: BatchSource;
  /** True if the client has no other unfinished batch. */
  readonly isAlone: boolean;
  /** When the batch began to wait for another client's transaction. */
  sinceMs: number | null;
}

export class ShortVolume implements Guest {
  readonly name: string;
  readonly limits: EngineLimits;
  readonly pages: ShortPages;
  enforcesForeignKeys = true;
  isClone = false;
  maxBytes: number | null = null;
  statisticsLsn = NO_LSN;
  runner: AttemptRunner | null = null;
  usedAtMs = 0;
  readonly #path: ShortPath;
  readonly #options: ShortVolumeOptions;
  #beginsConcurrently = false;
  /** The head that the writer thread knows. */
  #toldLsn: Lsn;
  /** The commits of this thread that wait for their quorum. */
  readonly #pendingCpls: Lsn[] = [];
  #open: { readonly client: ShortClient; readonly record: OpenTransaction; timer: NodeJS.Timeout } | null =
    null;
  /** The writes that wait for the open transaction. */
  #waiting: ShortRequest[] = [];
  /** Until these times, the SQL threads get all batches, all writes, and all new transactions. */
  readonly #untilMs = { paused: Number.NEGATIVE_INFINITY, crowded: 0, moved: 0 };
  readonly #isSeen: IsSeen = (_from, through) =>
    !this.#options.threads.writer.isQuiet && through >= this.#options.shared.get('lowestReadPoint');

  constructor(path: ShortPath, options: ShortVolumeOptions) {
    const { volume, threads } = options;
    this.#path = path;
    this.#options = options;
    this.name = volume.name;
    this.limits = options.limits;
    this.#toldLsn = volume.headLsn;
    this.pages = new ShortPages(volume.headLsn, () => threads.pages, path.held);
  }

  get vdl(): Lsn {
    return this.#options.volume.vdl;
  }

  get hasTransaction(): boolean {
    return this.#open !== null;
  }

  applySettings(settings: EngineSettings): void {
    this.moveTransaction();
    this.maxBytes = settings.maxBytes;
    this.enforcesForeignKeys = settings.foreignKeys;
    this.#beginsConcurrently = settings.concurrentTransactions;
  }

  /** Runs the batch, lets it wait for the open transaction, or gives it to the writer thread. */
  start(request: ShortRequest): void {
    const decline = this.#take(request);
    if (decline === null) return;
    this.#path.counts[decline] += 1;
    this.moveTransaction();
    request.client.runInThread(request.run, request.source);
  }

  /** Gives the open transaction to the writer thread, and after it the writes that wait for it. */
  moveTransaction(): void {
    const open = this.#endTransaction();
    if (open === null) return;
    const { budgetMs, pauseFactor } = this.#path.limits;
    this.#untilMs.moved = performance.now() + pauseFactor * budgetMs;
    open.client.continueInThread(open.record.start, open.record.moved);
    for (const { client, run, source } of this.#waiting.splice(0)) client.runInThread(run, source);
  }

  /** Gives the client's batch to the writer thread if it is waiting here, because only there can it be cancelled. */
  stopWaiting(client: ShortClient): void {
    if (this.#waiting.some((request) => request.client === client)) this.moveTransaction();
  }

  /** Call it when the client's connection closes. */
  leave(client: ShortClient): void {
    this.stopWaiting(client);
    if (this.#open?.client !== client) return;
    this.#endTransaction();
    this.#startWaiting();
  }

  /** Returns the message that the writer thread needs before its next work, if any. */
  takeHandover(): ToWorker | null {
    const [told, { head }] = [this.#toldLsn, this.pages];
    if (head <= told) return null;
    this.#toldLsn = head;
    return { kind: 'adopt', head, versions: this.pages.versionsAbove(told) };
  }

  /** Call it for each commit of the writer thread, before it is submitted. `packed` is null for a large one. */
  onThreadCommit(cpl: Lsn, packed: Uint8Array | null): void {
    const nowMs = performance.now();
    const isWanted =
      this.runner !== null && nowMs < this.usedAtMs + FOLLOWED_MS && nowMs > this.#untilMs.crowded;
    const isSmall = packed !== null && packed.length <= MAX_FOLLOWED.bytes && this.#path.hasRoomForPages;
    const changes = isWanted && isSmall ? unpackChanges(packed) : null;
    if (changes !== null && changes.length <= MAX_FOLLOWED.pages && this.pages.head + changes.length === cpl)
      this.pages.follow(changes);
    else this.pages.skipTo(cpl);
    this.#toldLsn = cpl;
  }

  onVdl(vdl: Lsn): void {
    while ((this.#pendingCpls[0] ?? Number.POSITIVE_INFINITY) <= vdl) this.#pendingCpls.shift();
    if (this.pages.size > 0) this.pages.advance(vdl, this.#isSeen);
  }

  close(): void {
    this.#waiting = [];
    this.#endTransaction();
    this.#path.dismiss(this);
    this.pages.skipTo(this.pages.head);
  }

  /** Returns null if the batch has run, or waits. Otherwise nothing has happened. */
  #take(request: ShortRequest): Decline | null {
    const { client, run, source, isAlone, sinceMs } = request;
    const own = this.#open?.client === client ? this.#open.record : null;
    if (source.kind !== 'steps' || !isAlone || (own === null && !client.connection.isAutocommit))
      return 'kind';
    const { steps } = source;
    const plan = planOf(steps, own !== null);
    const nowMs = performance.now();
    if (plan === null || (plan.staysOpen && !this.#mayStayOpen(plan, own, nowMs))) return 'kind';
    if (this.#options.threads.pages === null || !this.#options.mayRead()) return 'cold';
    if (plan.needsHead && own === null && nowMs < this.#untilMs.crowded) return 'busy';
    if (nowMs < this.#untilMs.paused) return 'paused';
    const runner = this.runner ?? this.#path.admit(this, nowMs);
    if (runner === null) return 'cold';
    this.#path.noteUse(this, nowMs);
    const refusal = runner.refusal(steps, plan, nowMs);
    if (refusal !== null) return refusal;
    const memory = client.knownMemory();
    if (memory === undefined || !this.#mayRun(plan, client, memory)) return 'busy';
    if (memory?.pragmas != null || memory?.autoVacuum != null) return 'kind';
    if (plan.needsHead && own === null && this.#open !== null)
      return this.#wait(request, plan, memory, nowMs);
    if (this.#path.isSaturated) return 'saturated';
    const mayReadClock = this.#options.threads.writer.isQuiet;
    const lockMs = nowMs - (sinceMs ?? nowMs);
    const enforcesForeignKeys = memory?.foreignKeys ?? this.enforcesForeignKeys;
    const batch = {
      client,
      run,
      source,
      memory,
      enforcesForeignKeys,
      plan,
      nowMs,
      lockMs,
      mayReadClock,
      continues: own !== null,
    };
    const outcome = this.#attempt(runner, batch);
    const { spentMs } = runner.sqlite;
    this.#untilMs.paused = this.#path.pausedUntilMs(this.#untilMs.paused, spentMs, nowMs);
    if (typeof outcome !== 'string') this.#accept(client, batch, outcome, spentMs);
    this.#path.noteAttempt(spentMs);
    return typeof outcome === 'string' ? outcome : null;
  }

  #mayStayOpen(plan: BatchPlan, own: OpenTransaction | null, nowMs: number): boolean {
    if (own !== null) return own.statements.length + plan.outcomes.length <= ATTEMPT.steps;
    return !(plan.isImmediate && this.#beginsConcurrently) && nowMs >= this.#untilMs.moved;
  }

  #mayRun({ needsHead }: BatchPlan, { options }: ShortClient, memory: ClientMemory | null): boolean {
    const { volume, threads, intake, mayWrite } = this.#options;
    // A client that has seen a newer state must not go back to VDL.
    if (!needsHead) return memory === null || memory.seenLsn <= volume.vdl;
    if (!threads.writer.isQuiet || options.readonly || !mayWrite()) return false;
    // An import bypasses both threads.
    if (volume.headLsn > this.pages.head) this.onThreadCommit(volume.headLsn, null);
    return volume.writable && intake.isEmpty && this.#path.hasRoomForPages;
  }

  /** A batch waits here only if it would wait in the writer thread too, and for longer. */
  #wait(request: ShortRequest, plan: BatchPlan, memory: ClientMemory | null, nowMs: number): 'busy' | null {
    const open = this.#open;
    const isPatient = (memory ?? this.limits).busyTimeoutMs >= PATIENT_MS;
    if (!open?.record.holdsWriterLock || !plan.locksFirst || !isPatient) return 'busy';
    if (this.#waiting.length >= CROWD_COMMITS) return 'busy';
    request.sinceMs ??= nowMs;
    if (this.#waiting.push(request) > 1) return null;
    clearTimeout(open.timer);
    open.timer = this.#moveAfter(this.#path.limits.waitMs);
    return null;
  }

  #attempt(runner: AttemptRunner, batch: ShortBatch): Success | Decline {
    try {
      return runner.run(batch);
    } catch (error) {
      this.#path.fail(error);
      return 'error';
    }
  }

  /** Does and counts what the writer thread and the engine would have. */
  #accept(client: ShortClient, batch: ShortBatch, success: Success, tookMs: number): void {
    const { plan } = batch;
    const { shared, threads, onUse } = this.#options;
    const { changes, pagesRead, output } = success;
    if (plan.staysOpen) {
      this.#open ??= {
        client,
        record: new OpenTransaction(batch, this.#path.held),
        timer: this.#moveAfter(this.#path.limits.openMs),
      };
      this.#open.record.add(success.recorded, output.bytes, output.done?.holdsWriterLock === true);
    } else if (batch.continues) this.#endTransaction();
    this.#path.counts.taken += 1;
    shared.add('statements', success.statements);
    shared.addTime('work', tookMs);
    if (plan.needsHead) shared.addTime('write', tookMs);
    if (pagesRead > 0) shared.add('cacheHits', pagesRead);
    threads.noteUse(this.pages.size);
    onUse();
    if (changes !== null) {
      shared.add('commits', 1);
      shared.set('databasePages', success.databasePages);
      client.connection.onCommitted(batch.run, this.pages.head, changes.length);
      this.#submit(changes);
    }
    client.onSuccess(success);
    if (batch.continues && !plan.staysOpen) this.#startWaiting();
  }

  /** The intake treats the MTR as one of the writer thread's: if the volume refuses it, the engine ends. */
  #submit(changes: Uint8Array): void {
    const { intake } = this.#options;
    if (this.#pendingCpls.push(this.pages.head) >= CROWD_COMMITS)
      this.#untilMs.crowded = performance.now() + CROWDED_MS;
    intake.take({ cpl: this.pages.head, changes, inLine: this.#waiting.length, isShort: true });
    intake.updateWritable();
  }

  #moveAfter(ms: number): NodeJS.Timeout {
    return setTimeout(() => this.moveTransaction(), Math.min(ms, this.limits.transactionTimeoutMs)).unref();
  }

  /** Forgets the open transaction, and rolls it back unless it has ended. */
  #endTransaction(): { readonly client: ShortClient; readonly record: OpenTransaction } | null {
    const open = this.#open;
    if (open === null) return null;
    this.#open = null;
    clearTimeout(open.timer);
    open.record.release();
    try {
      this.runner?.endTransaction();
    } catch (error) {
      this.#path.fail(error);
    }
    return open;
  }

  #startWaiting(): void {
    for (const request of this.#waiting.splice(0)) this.start(request);
  }
}
