/**
 * The short path of one compute node. It loads the main thread's SQLite, decides which volumes have handles there, and
 * limits the share of the thread's time that attempts take (docs/internals/short-path.md).
 *
 * Invariant: after an exception that no statement can have caused, nothing calls the instance again. Requests take
 * the usual path until a new instance has been loaded.
 */
import { type EventLoopUtilization, performance } from 'node:perf_hooks';
import type { Logger } from '../../../src/adapters/logger.ts';
import { noteRequestBug } from '../../../src/adapters/request-bugs.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { compiledSqlite } from '../pool/engine-workers.ts';
import { Allowance } from './allowance.ts';
import type { AttemptedVolume, AttemptRunner, MainSqlite } from './attempt-runner.ts';
import { DECLINES, DEFAULT_SHORT_LIMITS, type Decline, type ShortLimits } from './limits.ts';
import type { HeldPages } from './short-pages.ts';

/** The way to a SQL thread and back costs the main thread about this much, so only longer attempts add to its work. */
export const HOP_MS = 0.05;
/** The attempts of one turn of the event loop add at most this much, and one more attempt. */
const ADDED_MS = 2;
/** A thread that is this busy limits the node, and lends almost none of its time if there are cores for SQL threads. */
const SATURATED = { utilization: 0.9, cores: 3, addedShare: 0.03 };
const LOAD_PERIOD_MS = 100;
/** V8 has not compiled the code of the first attempts, so their times say nothing about their statements. */
const WARM_UP_ATTEMPTS = 500;
/** A volume gives its place to one that has made its requests in a quarter of the time for which it has been idle. */
const IDLE_FACTOR = 4;
const MIN_IDLE_MS = 1_000;
const RELOAD_MS = 60_000;
/** The shares of `memoryBytes`. The rest is for the running attempt and the known texts. */
const SHARES = { handles: 9 / 16, heldPages: 3 / 16 };

/** A volume, as far as its place is concerned. */
export interface Guest extends AttemptedVolume {
  runner: AttemptRunner | null;
  readonly usedAtMs: number;
}

export type ShortCounts = Record<Decline | 'taken', number>;

export class ShortPath {
  readonly limits: ShortLimits;
  readonly counts = Object.fromEntries(['taken', ...DECLINES].map((name) => [name, 0])) as ShortCounts;
  readonly held: HeldPages = { count: 0 };
  readonly #logger: Logger;
  readonly #guests = new Set<Guest>();
  readonly #added = new Allowance(ADDED_MS);
  #loaded: { readonly sqlite: MainSqlite; readonly AttemptRunner: typeof AttemptRunner } | null = null;
  #loading: Promise<void> | null = null;
  #loadsAtMs = 0;
  #requests = 0;
  #attempts = 0;
  /** The time of the first attempt in this turn of the event loop. */
  #turnBeganMs: number | null = null;
  #load: { readonly atMs: number; readonly sample: EventLoopUtilization; readonly isSaturated: boolean };

  constructor(limits: Partial<ShortLimits>, logger: Logger) {
    this.limits = { ...DEFAULT_SHORT_LIMITS, ...limits };
    this.#logger = logger;
    this.#load = { atMs: 0, sample: performance.eventLoopUtilization(), isSaturated: false };
  }

  get hasRoomForPages(): boolean {
    return this.held.count * PAGE_SIZE_BYTES < this.limits.memoryBytes * SHARES.heldPages;
  }

  get usedBytes(): number {
    return (this.#loaded?.sqlite.lib.usedBytes ?? 0) + this.held.count * PAGE_SIZE_BYTES;
  }

  get isWarm(): boolean {
    return this.#attempts >= WARM_UP_ATTEMPTS;
  }

  /** The part of the thread's time that one volume may waste. */
  get wastedShare(): number {
    return this.limits.wastedShare / this.#guests.size;
  }

  /** Loads SQLite, once a SQL thread has compiled it. It never rejects. */
  load(): Promise<void> {
    const module = compiledSqlite();
    if (module === null) return Promise.resolve();
    this.#loading ??= import('./attempt-runner.ts')
      .then(async ({ AttemptRunner, MainSqlite }) => {
        this.#loaded = { sqlite: await MainSqlite.load(module), AttemptRunner };
      })
      .catch((error: unknown) => this.fail(error));
    return this.#loading;
  }

  /** Gives the volume a place if it deserves one. It has made `admittedAfter` requests since `sinceMs`. */
  admit(guest: Guest, sinceMs: number, nowMs: number): void {
    if (this.#loaded === null) {
      this.#requests += this.limits.admittedAfter;
      if (this.#requests >= this.limits.loadedAfter && nowMs >= this.#loadsAtMs) void this.load();
      return;
    }
    if (this.#guests.size >= this.limits.maxVolumes || this.#isOverfull(3 / 4)) {
      const idlest = this.#idlest();
      if (
        idlest !== undefined &&
        nowMs - idlest.usedAtMs < Math.max(MIN_IDLE_MS, IDLE_FACTOR * (nowMs - sinceMs))
      )
        return;
      if (idlest !== undefined) this.dismiss(idlest);
    }
    guest.runner = this.#loaded && new this.#loaded.AttemptRunner(this.#loaded.sqlite, guest, this.limits);
    this.#guests.add(guest);
  }

  dismiss(guest: Guest): void {
    const { runner } = guest;
    guest.runner = null;
    this.#guests.delete(guest);
    try {
      runner?.close();
    } catch (error) {
      this.fail(error);
    }
  }

  /** Returns true if the thread has no time for another attempt. */
  isSaturated(nowMs: number): boolean {
    const { cores, addedShare, turnMs } = this.limits;
    if (this.#turnBeganMs === null) {
      this.#turnBeganMs = nowMs;
      setImmediate(this.#endTurn);
    }
    if (nowMs - this.#turnBeganMs > turnMs) return true;
    if (cores >= SATURATED.cores && nowMs - this.#load.atMs >= LOAD_PERIOD_MS) {
      const sample = performance.eventLoopUtilization();
      const { utilization } = performance.eventLoopUtilization(sample, this.#load.sample);
      this.#load = { atMs: nowMs, sample, isSaturated: utilization >= SATURATED.utilization };
    }
    return this.#added.isSpent(nowMs, this.#load.isSaturated ? SATURATED.addedShare : addedShare);
  }

  /** Call it after each attempt. It may dismiss any volume, to stay within the memory. */
  noteAttempt(tookMs: number): void {
    this.#attempts += 1;
    if (tookMs > HOP_MS) this.#added.add(HOP_MS - Math.min(tookMs, this.limits.schemaMs));
    while (this.#guests.size > 0 && this.#isOverfull(1)) this.dismiss(this.#idlest() as Guest);
  }

  fail(error: unknown): void {
    noteRequestBug(this.#logger, error, 'the short path');
    for (const guest of this.#guests) guest.runner = null;
    this.#guests.clear();
    this.#loaded = null;
    this.#loading = null;
    this.#loadsAtMs = performance.now() + RELOAD_MS;
  }

  readonly #endTurn = (): void => {
    this.#turnBeganMs = null;
  };

  #isOverfull(part: number): boolean {
    return (this.#loaded?.sqlite.lib.usedBytes ?? 0) > part * this.limits.memoryBytes * SHARES.handles;
  }

  #idlest(): Guest | undefined {
    let idlest: Guest | undefined;
    for (const guest of this.#guests)
      if (guest.usedAtMs < (idlest?.usedAtMs ?? Number.POSITIVE_INFINITY)) idlest = guest;
    return idlest;
  }
}
