/**
 * The short path of one compute node. It loads the main thread's SQLite, gives volumes their places there, and limits
 * the time that attempts take in one turn of the event loop (docs/internals/short-path.md).
 *
 * Invariant: after an exception that no statement can have caused, nothing calls the instance again. Requests take
 * the usual path until a new instance has been loaded.
 */
import { performance } from 'node:perf_hooks';
import type { Logger } from '../../../src/adapters/logger.ts';
import { noteRequestBug } from '../../../src/adapters/request-bugs.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { compiledSqlite } from '../pool/engine-workers.ts';
import type { AttemptedVolume, AttemptRunner, MainSqlite } from './attempt-runner.ts';
import { DECLINES, DEFAULT_SHORT_LIMITS, type Decline, type ShortLimits } from './limits.ts';
import type { HeldPages } from './short-pages.ts';
import { NEWEST_SQLITE } from '../wasm/sqlite-builds.ts';
import type { SqliteVersion } from '../database-file/sqlite-stamp.ts';

/** A volume that has been idle for this long gives its place to the next one that needs any. */
const IDLE_MS = 60_000;
/** A volume's slow attempts are averaged over this time, and harm others only if any have been active within it. */
const RECENT_MS = 5_000;
const RELOAD_MS = 60_000;
/** The shares of `memoryBytes`. The rest is for the running attempt. */
const SHARES = { newHandles: 8 / 16, handles: 10 / 16, heldPages: 3 / 16 };

/** A volume, as far as its place is concerned. */
export interface Guest extends AttemptedVolume {
  runner: AttemptRunner | null;
  usedAtMs: number;
  moveTransaction(): void;
}

export type ShortCounts = Record<Decline | 'taken', number>;

export class ShortPath {
  readonly limits: ShortLimits;
  readonly counts = Object.fromEntries(['taken', ...DECLINES].map((name) => [name, 0])) as ShortCounts;
  readonly held: HeldPages = { count: 0 };
  readonly #logger: Logger;
  readonly #version: SqliteVersion;
  /** The first is the next to be examined when memory is needed. */
  readonly #guests = new Set<Guest>();
  #loaded: { readonly sqlite: MainSqlite; readonly AttemptRunner: typeof AttemptRunner } | null = null;
  #loading: Promise<void> | null = null;
  #loadsAtMs = 0;
  #requests = 0;
  #turnMs = 0;
  #latest: Guest | null = null;
  #sharedUntilMs = 0;

  constructor(limits: Partial<ShortLimits>, logger: Logger, version = NEWEST_SQLITE) {
    this.#version = version;
    this.limits = { ...DEFAULT_SHORT_LIMITS, ...limits };
    this.#logger = logger;
  }

  get hasRoomForPages(): boolean {
    return this.held.count * PAGE_SIZE_BYTES < this.limits.memoryBytes * SHARES.heldPages;
  }

  /** The memory of the handles and the known texts. */
  get usedBytes(): number {
    const sqlite = this.#loaded?.sqlite;
    return sqlite === undefined ? 0 : sqlite.lib.usedBytes + sqlite.textBytes;
  }

  /** True if this turn of the event loop has no time for another attempt. */
  get isSaturated(): boolean {
    return this.#turnMs >= this.limits.budgetMs;
  }

  /** Loads SQLite, once a SQL thread has compiled it. It never rejects. */
  load(): Promise<void> {
    const module = compiledSqlite(this.#version);
    if (module === null) return Promise.resolve();
    this.#loading ??= import('./attempt-runner.ts')
      .then(async ({ AttemptRunner, MainSqlite }) => {
        this.#loaded = { sqlite: await MainSqlite.load(module), AttemptRunner };
      })
      .catch((error: unknown) => this.fail(error));
    return this.#loading;
  }

  /** Gives the volume a place if there is memory for one. */
  admit(guest: Guest, nowMs: number): AttemptRunner | null {
    if (this.#loaded === null) {
      this.#requests += 1;
      if (this.#requests >= this.limits.loadedAfter && nowMs >= this.#loadsAtMs) void this.load();
      return null;
    }
    const [first] = this.#guests;
    if (first !== undefined && nowMs - first.usedAtMs > IDLE_MS) this.dismiss(first);
    else if (first !== undefined && this.#guests.delete(first)) this.#guests.add(first);
    if (this.#loaded === null || this.usedBytes > SHARES.newHandles * this.limits.memoryBytes) return null;
    guest.runner = new this.#loaded.AttemptRunner(this.#loaded.sqlite, guest, this.limits);
    this.#guests.add(guest);
    return guest.runner;
  }

  dismiss(guest: Guest): void {
    guest.moveTransaction();
    const { runner } = guest;
    guest.runner = null;
    this.#guests.delete(guest);
    try {
      runner?.close();
    } catch (error) {
      this.fail(error);
    }
  }

  noteUse(guest: Guest, nowMs: number): void {
    if (guest !== this.#latest && this.#latest !== null) this.#sharedUntilMs = nowMs + RECENT_MS;
    this.#latest = guest;
    guest.usedAtMs = nowMs;
  }

  /** Returns the end of a volume's pause after an attempt. Until its slow attempts have added up, that lies in the past. */
  pausedUntilMs(beforeMs: number, tookMs: number, nowMs: number): number {
    if (tookMs <= this.limits.budgetMs / 3 || nowMs > this.#sharedUntilMs) return beforeMs;
    return Math.max(beforeMs, nowMs - RECENT_MS) + this.limits.pauseFactor * tookMs;
  }

  /** Call it after each attempt. It may dismiss any volume, to stay within the memory. */
  noteAttempt(tookMs: number): void {
    // Most turns take far less, and are not worth a callback at their end.
    const halfMs = this.limits.budgetMs / 2;
    if (this.#turnMs < halfMs && this.#turnMs + tookMs >= halfMs) setImmediate(this.#endTurn);
    this.#turnMs += tookMs;
    while (this.#guests.size > 0 && this.usedBytes > SHARES.handles * this.limits.memoryBytes)
      this.dismiss(this.#guests.values().next().value as Guest);
  }

  fail(error: unknown): void {
    noteRequestBug(this.#logger, error, 'the short path');
    const guests = [...this.#guests];
    this.#guests.clear();
    this.#loaded = null;
    this.#loading = null;
    this.#loadsAtMs = performance.now() + RELOAD_MS;
    for (const guest of guests) guest.runner = null;
    for (const guest of guests) guest.moveTransaction();
  }

  readonly #endTurn = (): void => {
    this.#turnMs = 0;
  };
}
