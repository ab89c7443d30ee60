/**
 * Finds a writer thread for each volume that has work. A thread serves one volume until that is at rest. A volume that
 * does not rest keeps its thread, and those that wait behind it move. Nothing here affects what a statement does.
 *
 * Moves and further threads only make a lack of CPU time worse. Patience is therefore measured on the watchdog's own
 * clock, which slows down when its timer is late.
 */
import { availableParallelism } from 'node:os';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { SqlThread } from './sql-thread.ts';

/** How long volumes wait behind one that is known to be slow. A move costs a new SQLite connection. */
const SLOW_PATIENCE_MS = 10;
/** A silent thread may only be waiting for a core. After this long, it is taken to be inside one long instruction. */
const SILENT_PATIENCE_MS = 200;
/** A volume that has waited this long behind slow ones moves too. This wait for each existing thread justifies another. */
const BACKLOG_MS = 40;
/** A volume gives up its seat in a thread that is held this long, even if it has no other yet. */
const STUCK_MS = 1_000;
const WATCH_MS = 5;
const MAX_CLOCK_STEP_MS = 8;
/** The node counts as short of CPU time while the watchdog is this late on average. */
const LATE_MS = 2;
const SMOOTHING = 0.02;
/** A thread above the first load gives volumes to those below the second. */
const HIGH_LOAD = 0.8;
const LOW_LOAD = 0.5;
/** It gives away at most this share of them before its load is measured again. */
const SHED_SHARE = 1 / 8;
const CORES = availableParallelism();

export interface Waiter {
  readonly thread: SqlThread | null;
  /** True if the volume has work, and no thread has claimed it. */
  readonly isWaiting: boolean;
  readonly opensTransaction: boolean;
  /** Returns true if the volume could take a new seat now. */
  prepare(): boolean;
  /** These three return false, and change nothing, if the volume's thread is using its seat. */
  moveTo(thread: SqlThread): boolean;
  evict(): boolean;
  refuse(error: TidemarkError): boolean;
  /** Ends the waiting batches that their clients have cancelled. The volume must have no seat. */
  dropCancelled(): void;
}

interface Wait {
  /** In real time. The other times are on the watchdog's clock. */
  readonly deadlineMs: number;
  readonly sinceMs: number;
  /** The volume tolerates slow neighbours until then. Each move doubles its patience, so that it does not hop about. */
  staysUntilMs: number;
}

interface WriterThreads {
  readonly writers: readonly SqlThread[];
  /** Makes sure that threads are starting for this many volumes, as far as the limits allow. */
  grow(volumes: number): void;
}

export class Dispatcher {
  moves = 0;
  refusals = 0;
  readonly #threads: WriterThreads;
  readonly #maxWaitMs: number;
  /** Oldest first. */
  readonly #waiting = new Map<Waiter, Wait>();
  /** The number of volumes that each highly loaded thread may still give away. */
  readonly #surplus = new Map<SqlThread, number>();
  #watchdog: NodeJS.Timeout | null = null;
  #clockMs = 0;
  /** The average delay of the watchdog's timer. */
  #lateMs = 0;

  constructor(threads: WriterThreads, maxWaitMs: number) {
    this.#threads = threads;
    this.#maxWaitMs = maxWaitMs;
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** Makes sure that a thread claims the volume soon, or else that its work is refused. */
  request(waiter: Waiter): void {
    const wait = this.#waiting.get(waiter) ?? {
      deadlineMs: performance.now() + this.#maxWaitMs,
      sinceMs: this.#clockMs,
      staysUntilMs: 0,
    };
    this.#waiting.set(waiter, wait);
    if (this.#threads.writers.length === 0) this.#threads.grow(1);
    this.#place(waiter, wait, this.#threads.writers);
    this.#watchLater();
  }

  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter);
  }

  refuseUnseated(error: TidemarkError): void {
    for (const waiter of this.#waiting.keys()) if (waiter.thread === null) waiter.refuse(error);
  }

  /** Call it after the threads' loads have been measured. */
  noteLoads(): void {
    this.#surplus.clear();
    for (const thread of this.#threads.writers)
      if (thread.load > HIGH_LOAD) this.#surplus.set(thread, Math.ceil(thread.seats * SHED_SHARE));
  }

  #watchLater(): void {
    this.#watchdog ??= setTimeout((setAtMs) => this.#watch(setAtMs), WATCH_MS, performance.now());
  }

  #watch(setAtMs: number): void {
    const realMs = performance.now();
    this.#clockMs += Math.min(realMs - setAtMs, MAX_CLOCK_STEP_MS);
    this.#lateMs += (realMs - setAtMs - WATCH_MS - this.#lateMs) * SMOOTHING;
    const shared = this.#threads.writers.filter(({ takesSeats }) => takesSeats);
    const usable = shared.filter((thread) => !isHeld(thread, this.#clockMs));
    const growAfterMs = Math.min(SILENT_PATIENCE_MS, BACKLOG_MS * shared.length);
    let unplaced = 0;
    for (const [waiter, wait] of this.#waiting) {
      const waitedMs = this.#clockMs - wait.sinceMs;
      if (waitedMs >= SILENT_PATIENCE_MS && waiter.thread === null) waiter.dropCancelled();
      if (!waiter.isWaiting) this.#waiting.delete(waiter);
      else if (realMs >= wait.deadlineMs) this.#refuse(waiter);
      else if (!this.#place(waiter, wait, usable) && waitedMs >= growAfterMs) unplaced += 1;
    }
    if (unplaced > 0 && !this.#isShortOfCpu(shared)) this.#threads.grow(unplaced);
    this.#watchdog = null;
    if (this.#waiting.size > 0) this.#watchLater();
  }

  /** Returns true if enough threads get from one volume to the next, and another would only compete with them. */
  #isShortOfCpu(threads: readonly SqlThread[]): boolean {
    const moving = threads.filter((thread) => thread.heldMs(this.#clockMs) < SILENT_PATIENCE_MS);
    return this.#lateMs >= LATE_MS && moving.length >= CORES;
  }

  /** Moves the volume if that helps. Returns false if only another thread would. */
  #place(waiter: Waiter, wait: Wait, threads: readonly SqlThread[]): boolean {
    const nowMs = this.#clockMs;
    const waitedMs = nowMs - wait.sinceMs;
    const home = waiter.thread;
    if (home !== null && !isHeld(home, nowMs) && !(waitedMs >= BACKLOG_MS && home.isSlow)) {
      if ((this.#surplus.get(home) ?? 0) > 0 && home.isClaimed) this.#spread(waiter, home);
      return true;
    }
    if (home !== null && nowMs < wait.staysUntilMs && home.heldMs(nowMs) < SILENT_PATIENCE_MS) return true;
    if (!waiter.prepare()) return true;
    const others = threads.filter((thread) => thread !== home && thread.takesSeats && !isHeld(thread, nowMs));
    // A volume leaves a queue that advances only for a thread that has none.
    const mayQueue = home === null || home.heldMs(nowMs) >= BACKLOG_MS;
    const free = others.filter(
      (thread) => !(mayQueue ? thread.isSlow : thread.isClaimed) && thread.reservations.size === 0,
    );
    const target = free.find(({ load }) => load < LOW_LOAD) ?? least(free, ({ load }) => load);
    if (target !== undefined) {
      this.#move(waiter, target);
      wait.staysUntilMs = nowMs + Math.max(BACKLOG_MS, waitedMs);
      return true;
    }
    if (home !== null) {
      if (home.heldMs(nowMs) >= STUCK_MS) waiter.evict();
    } else if (waitedMs >= BACKLOG_MS || !waiter.opensTransaction) {
      // The volume joins a queue, or the threads might serve their seated volumes for ever.
      const shortest = least(others, ({ reservations }) => reservations.size);
      if (shortest !== undefined) this.#move(waiter, shortest);
    }
    return false;
  }

  /** Uses further cores for volumes whose statements are short but many. */
  #spread(waiter: Waiter, home: SqlThread): void {
    const { writers } = this.#threads;
    const target = writers.find((thread) => thread.takesSeats && thread.load < LOW_LOAD && !thread.isClaimed);
    if (target === undefined) {
      const working = writers.filter((thread) => thread.load >= LOW_LOAD || !thread.isSlow);
      if (working.length < CORES) this.#threads.grow(1);
    } else if (waiter.prepare()) {
      this.#surplus.set(home, (this.#surplus.get(home) ?? 0) - 1);
      this.#move(waiter, target);
    }
  }

  #move(waiter: Waiter, target: SqlThread): void {
    const hadSeat = waiter.thread !== null;
    if (!waiter.moveTo(target) || !hadSeat) return;
    this.moves += 1;
    target.neededAtMs = performance.now();
  }

  #refuse(waiter: Waiter): void {
    const waited = `the request waited ${this.#maxWaitMs / 1_000} s for a SQL thread, and has not run`;
    const [cause, nextStep] = waiter.prepare()
      ? [
          'other volumes keep all threads with their statements, transactions or session state',
          'Retry later, close connections that have temporary tables or PRAGMA settings, or raise --max-sql-threads.',
        ]
      : [
          "the volume's commits are not durable yet, or busy volumes fill the page caches",
          "Retry later. Check the storage nodes with 'tidemark status', or raise --cache-memory-bytes.",
        ];
    if (waiter.refuse(new TidemarkError('OVERLOADED', `${waited}: ${cause}`, { nextStep })))
      this.refusals += 1;
  }
}

/** Returns true if one volume has kept the thread for so long that others should not wait for it. */
function isHeld(thread: SqlThread, nowMs: number): boolean {
  return thread.heldMs(nowMs) >= (thread.isSlow ? SLOW_PATIENCE_MS : SILENT_PATIENCE_MS);
}

export function least(
  threads: readonly SqlThread[],
  measure: (thread: SqlThread) => number,
): SqlThread | undefined {
  let best: SqlThread | undefined;
  for (const thread of threads) if (best === undefined || measure(thread) < measure(best)) best = thread;
  return best;
}
