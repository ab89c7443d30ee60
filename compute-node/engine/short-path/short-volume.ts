/**
 * Decides whether a volume's batch may run on the main thread, and keeps that thread and the writer thread on one
 * history.
 *
 * Invariants
 * 1. The main thread writes only while the writer thread is at rest and has no work.
 * 2. Before the writer thread gets work, it gets the main thread's head and its pages above VDL.
 * 3. A batch that only reads runs at VDL, whatever the writer thread does.
 */
import { performance } from 'node:perf_hooks';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { VolumeLog } from '../../log/volume-log.ts';
import type { EngineLimits } from '../api.ts';
import type { IsSeen, SharedPages } from '../cache/shared-pages.ts';
import type { ClientMemory } from '../client-memory.ts';
import type { MtrIntake } from '../mtr-intake.ts';
import { unpackChanges } from '../mtr-packing.ts';
import type { SharedState } from '../shared-state.ts';
import type { BatchSource, ConnectionOptions, ToWorker } from '../worker-messages.ts';
import { Allowance } from './allowance.ts';
import type { AttemptRunner, ShortBatch, Success } from './attempt-runner.ts';
import { ATTEMPT, type Decline } from './limits.ts';
import { type BatchPlan, planOf } from './plan.ts';
import { ShortPages } from './short-pages.ts';
import { type Guest, HOP_MS, type ShortPath } from './short-path.ts';

/** A volume may waste this much at once, which covers opening its handles and preparing its statements. */
const WASTED_MS = 8;
/** The writer thread's commits are repeated here for this long after the last attempt, unless they are large. */
const FOLLOWED_MS = 1_000;
const MAX_FOLLOWED_BYTES = 128 * 1_024;
/** The writer thread runs a crowd's writes as cheaply, and beside the main thread. It then keeps them for a while. */
export const CROWD_COMMITS = 20;
const CROWDED_MS = 1_000;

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

/** A client's connection, between two batches and outside a transaction. */
export interface ShortClient {
  readonly id: number;
  readonly threadOptions: ConnectionOptions;
  /** Returns undefined while only the writer thread knows the client's state. */
  knownMemory(): ClientMemory | null | undefined;
}

export class ShortVolume implements Guest {
  readonly name: string;
  readonly limits: EngineLimits;
  readonly pages: ShortPages;
  enforcesForeignKeys = true;
  maxBytes: number | null = null;
  runner: AttemptRunner | null = null;
  usedAtMs = 0;
  readonly #path: ShortPath;
  readonly #options: ShortVolumeOptions;
  readonly #wasted = new Allowance(WASTED_MS);
  /** The head that the writer thread knows. */
  #toldLsn: Lsn;
  /** The requests since the volume last asked for a place. */
  #requests = 0;
  #askedAtMs = 0;
  /** The batches that `runEarly` has declined. No second attempt is made for that many. */
  #comingAgain = 0;
  /** The commits of this thread that wait for their quorum. */
  readonly #pendingCpls: Lsn[] = [];
  #crowdedUntilMs = 0;
  #followsUntilMs = 0;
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

  /** Works like `run` for a batch that will come again, on another connection, if it is declined. */
  runEarly(client: ShortClient, run: number, source: BatchSource): Success | null {
    const comingAgain = this.#comingAgain;
    this.#comingAgain = 0;
    const success = this.run(client, run, source);
    this.#comingAgain = comingAgain + (success === null ? 1 : 0);
    return success;
  }

  /**
   * Returns null if nothing has happened, and a thread must run the batch. `client` is null inside a transaction. The
   * caller must `submit` a success's commit at once.
   */
  run(client: ShortClient | null, run: number, source: BatchSource): Success | null {
    if (this.#comingAgain > 0) {
      this.#comingAgain -= 1;
      return null;
    }
    const plan = client !== null && source.kind === 'steps' ? planOf(source.steps) : null;
    if (client === null || plan === null || source.kind !== 'steps') return this.#decline('kind');
    const { threads, mayRead } = this.#options;
    if (threads.pages === null || !mayRead()) return this.#decline('cold');
    const nowMs = performance.now();
    if (plan.writes && nowMs < this.#crowdedUntilMs) return this.#decline('busy');
    const runner = this.runner ?? this.#askForPlace(nowMs);
    if (runner === null) return this.#decline('cold');
    const refusal = runner.refusal(source.steps, plan, nowMs);
    if (refusal !== null) return this.#decline(refusal);
    this.#noteUse(nowMs);
    const memory = client.knownMemory();
    if (memory === undefined || !this.#mayRun(plan, client, memory)) return this.#decline('busy');
    if (memory?.pragmas != null || memory?.autoVacuum != null) return this.#decline('kind');
    if (this.#wasted.isSpent(nowMs, this.#path.wastedShare)) return this.#decline('paused');
    if (this.#path.isSaturated(nowMs)) return this.#decline('saturated');
    const { steps, jsonForm } = source;
    const batch = { connection: client.id, run, options: client.threadOptions, memory, steps, jsonForm };
    const outcome = this.#attempt(runner, batch, plan, nowMs);
    const tookMs = performance.now() - nowMs;
    if (typeof outcome !== 'string') this.#account(outcome, tookMs);
    if (this.#path.isWarm) this.#wasted.add(this.#gainOf(outcome, tookMs));
    this.#path.noteAttempt(tookMs);
    return typeof outcome === 'string' ? this.#decline(outcome) : outcome;
  }

  /** The intake treats the MTR as one of the writer thread's: if the volume refuses it, the engine ends. */
  submit(changes: Uint8Array): void {
    const { intake } = this.#options;
    if (this.#pendingCpls.push(this.pages.head) >= CROWD_COMMITS) {
      this.#crowdedUntilMs = performance.now() + CROWDED_MS;
      this.#followsUntilMs = 0;
    }
    intake.take({ cpl: this.pages.head, changes, inLine: 0, isShort: true });
    intake.updateWritable();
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
    const isWanted = this.runner !== null && performance.now() < this.#followsUntilMs;
    const isSmall = packed !== null && packed.length <= MAX_FOLLOWED_BYTES && this.#path.hasRoomForPages;
    const changes = isWanted && isSmall ? unpackChanges(packed) : null;
    if (changes !== null && changes.length <= ATTEMPT.pagesRead && this.pages.head + changes.length === cpl)
      this.pages.follow(changes);
    else this.pages.skipTo(cpl);
    this.#toldLsn = cpl;
  }

  onVdl(vdl: Lsn): void {
    while ((this.#pendingCpls[0] ?? Number.POSITIVE_INFINITY) <= vdl) this.#pendingCpls.shift();
    if (this.pages.size > 0) this.pages.advance(vdl, this.#isSeen);
  }

  close(): void {
    this.#path.dismiss(this);
    this.pages.skipTo(this.pages.head);
  }

  #decline(reason: Decline): null {
    this.#path.counts[reason] += 1;
    return null;
  }

  #noteUse(nowMs: number): void {
    this.usedAtMs = nowMs;
    this.#followsUntilMs = nowMs + FOLLOWED_MS;
  }

  #askForPlace(nowMs: number): AttemptRunner | null {
    if (this.#requests === 0) this.#askedAtMs = nowMs;
    this.#requests += 1;
    if (this.#requests < this.#path.limits.admittedAfter) return null;
    this.#requests = 0;
    this.#noteUse(nowMs);
    this.#path.admit(this, this.#askedAtMs, nowMs);
    return this.runner;
  }

  #mayRun({ writes }: BatchPlan, { threadOptions }: ShortClient, memory: ClientMemory | null): boolean {
    const { volume, threads, intake, mayWrite } = this.#options;
    // A client that has seen a newer state must not go back to VDL.
    if (!writes) return memory === null || memory.seenLsn <= volume.vdl;
    if (!threads.writer.isQuiet || threadOptions.readonly || !mayWrite()) return false;
    // An import bypasses both threads.
    if (volume.headLsn > this.pages.head) this.onThreadCommit(volume.headLsn, null);
    return volume.writable && intake.isEmpty && this.#path.hasRoomForPages;
  }

  #attempt(runner: AttemptRunner, batch: ShortBatch, plan: BatchPlan, startMs: number): Success | Decline {
    try {
      if (!runner.moveTo(plan.writes ? this.pages.head : this.vdl)) return 'miss';
      let handle = runner.handleFor(batch.options);
      if (handle === null) {
        const opened = runner.open(batch.options, startMs);
        if (typeof opened === 'string') return opened;
        if (performance.now() - startMs > this.#path.limits.slowMs) return 'cold';
        handle = opened;
      }
      return runner.run(handle, batch, plan, this.#options.threads.writer.isQuiet, startMs);
    } catch (error) {
      this.#path.fail(error);
      return 'error';
    }
  }

  /** A quick success saves the way to a thread. A time far beyond the budget means that another process had the core. */
  #gainOf(outcome: Success | Decline, tookMs: number): number {
    const { slowMs, attemptMs, schemaMs } = this.#path.limits;
    if (typeof outcome === 'string') return -Math.min(tookMs, outcome === 'miss' ? attemptMs : schemaMs);
    const excessMs = Math.min(tookMs, attemptMs) - slowMs * (1 + outcome.statements / 5);
    return excessMs > 0 ? -excessMs : HOP_MS;
  }

  /** Counts what the writer thread would have counted. */
  #account(success: Success, tookMs: number): void {
    const { shared, threads, onUse } = this.#options;
    const { changes, pagesRead } = success;
    this.#path.counts.taken += 1;
    shared.add('statements', success.statements);
    shared.addTime('work', tookMs);
    if (pagesRead > 0) shared.add('cacheHits', pagesRead);
    threads.noteUse(this.pages.size);
    onUse();
    if (changes === null) return;
    shared.add('commits', 1);
    shared.addTime('write', tookMs);
    shared.set('databasePages', success.databasePages);
  }
}
