/**
 * Finds a writer thread for each volume that has work. A thread serves one volume until that is at rest. A volume that
 * does not rest keeps its thread, and those that wait behind it move, unless so many do not rest that they must share
 * (shared-turns.ts). Nothing here affects what a statement does.
 *
 * Moves and further threads only make a lack of CPU time worse. Patience is therefore measured on the watchdog's own
 * clock, which slows down when its timer is late.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { OWN_THREADS, SharedTurns, takesTurns } from './shared-turns.ts';
import { least, type SqlThread, type WriterThreads } from './sql-thread.ts';

/** How long volumes wait behind one that is known to be slow. A move costs a new SQLite connection. */
const SLOW_PATIENCE_MS = 10;
/** A silent thread may only be waiting for a core. After this long, it is taken to be inside one long instruction. */
const SILENT_PATIENCE_MS = 120;
/** A volume that has waited this long behind slow ones moves too. This wait for each existing thread justifies another. */
const BACKLOG_MS = 40;
/** A volume gives up its assignment in a thread that is held this long, even if it has no other yet. */
const STUCK_MS = 1_000;
const WATCH_MS = 5;
const MAX_CLOCK_STEP_MS = 8;
/** The node counts as short of CPU time while the watchdog is this late on average. */
const LATE_MS = 2;
/** A backlog of short statements gets this many more threads than there are cores, because some wait for pages. */
const WAITING_THREADS = 2;
const SMOOTHING = 0.02;
/** A thread above the first load gives volumes to those below the second. */
const HIGH_LOAD = 0.8;
const LOW_LOAD = 0.5;
/** It gives away at most this share of them before its load is measured again. */
const SHED_SHARE = 1 / 8;
/** Each look covers this many of the oldest waiting volumes, and as many of the others in rotation. */
const LOOKED_AT = 128;

export interface Waiter {
  readonly name: string;
  readonly thread: SqlThread | null;
  /** True if the volume has work, and no thread has claimed it. */
  readonly isWaiting: boolean;
  /** True if that work is expected to keep the volume from resting. */
  readonly keepsThread: boolean;
  readonly wantsOwnThread: boolean;
  readonly isInvited: boolean;
  /** Lets the volume's thread claim it beside others. */
  invite(): void;
  /** Returns true if the volume could take a new assignment now. */
  prepare(): boolean;
  /** These three return false, and change nothing, if the volume's thread is using its assignment. */
  moveTo(thread: SqlThread): boolean;
  evict(): boolean;
  refuse(error: TidemarkError): boolean;
  /** Ends the waiting batches that their clients have cancelled. The volume must have no assignment. */
  dropCancelled(): void;
}

interface Wait {
  /** In real time. The other times are on the watchdog's clock. */
  readonly deadlineMs: number;
  readonly sinceMs: number;
  /** The volume tolerates slow neighbours until then. Each move doubles its patience, so that it does not hop about. */
  staysUntilMs: number;
}

export class Dispatcher {
  moves = 0;
  refusals = 0;
  sharedTurns = 0;
  /** Gets the waiting volumes, again and again, while others keep all threads. */
  onStarved: (names: readonly string[]) => void = () => {};
  readonly #threads: WriterThreads;
  readonly #turns: SharedTurns;
  /** Oldest first. */
  readonly #waiting = new Map<Waiter, Wait>();
  /** The number of volumes that each highly loaded thread may still give away. */
  readonly #surplus = new Map<SqlThread, number>();
  /** It is null between rounds, because an iterator keeps all earlier tables of its map alive. */
  #rotation: IterableIterator<Waiter> | null = null;
  #watchdog: NodeJS.Timeout | null = null;
  #clockMs = 0;
  /** When a thread last was moving, or could be started. */
  #progressAtMs = 0;
  /** The average delay of the watchdog's timer. */
  #lateMs = 0;

  constructor(threads: WriterThreads) {
    this.#threads = threads;
    this.#turns = new SharedTurns(threads);
  }

  get waiting(): number {
    return this.#waiting.size;
  }

  /** Makes sure that a thread claims the volume soon, or else that its work is refused. */
  request(waiter: Waiter): void {
    const { maxWaitMs, maxWaitingVolumes } = this.#threads.limits;
    if (this.#waiting.size >= maxWaitingVolumes && !this.#waiting.has(waiter) && waiter.thread === null) {
      const message = `${maxWaitingVolumes} volumes are already waiting for a SQL thread, so the request has not run`;
      this.#refuse(waiter, message, 'Retry later with fewer requests at once, or add a compute node.');
      return;
    }
    const wait = this.#waiting.get(waiter) ?? {
      deadlineMs: performance.now() + maxWaitMs,
      sinceMs: this.#clockMs,
      staysUntilMs: 0,
    };
    this.#waiting.set(waiter, wait);
    if (this.#threads.writers.length === 0) this.#threads.grow(1);
    if (waiter.keepsThread) this.#turns.count(Number(waiter.thread === null));
    this.#place(waiter, wait, this.#threads.writers);
    // No other volume can get ahead of the only one that waits for a free thread.
    if (this.#waiting.size > 1 || waiter.thread?.isClaimed !== false) this.watch();
  }

  forget(waiter: Waiter): void {
    this.#waiting.delete(waiter);
  }

  refuseUnassigned(error: TidemarkError): void {
    for (const waiter of this.#waiting.keys()) if (waiter.thread === null) waiter.refuse(error);
  }

  /** Call it after the threads' loads have been measured. */
  tick(): void {
    this.watch();
    this.#turns.tick();
    this.#surplus.clear();
    for (const thread of this.#threads.writers)
      if (thread.load > HIGH_LOAD) this.#surplus.set(thread, Math.ceil(thread.assignments * SHED_SHARE));
  }

  /** Starts the watchdog if any volume is waiting. */
  watch(): void {
    if (this.#waiting.size === 0) return;
    this.#watchdog ??= setTimeout((setAtMs) => this.#look(setAtMs), WATCH_MS, performance.now());
  }

  #look(setAtMs: number): void {
    const realMs = performance.now();
    this.#clockMs += Math.min(realMs - setAtMs, MAX_CLOCK_STEP_MS);
    this.#lateMs += (realMs - setAtMs - WATCH_MS - this.#lateMs) * SMOOTHING;
    const { writers } = this.#threads;
    const usable = writers.filter((thread) => thread.takesAssignments && !isHeld(thread, this.#clockMs));
    const moving = writers.filter((thread) => isMoving(thread, this.#clockMs));
    const growAfterMs = Math.min(SILENT_PATIENCE_MS, BACKLOG_MS * Math.max(1, moving.length));
    let [unplaced, unassigned] = [0, 0];
    for (const waiter of this.#someWaiters()) {
      const wait = this.#waiting.get(waiter);
      if (wait === undefined) continue;
      const waitedMs = this.#clockMs - wait.sinceMs;
      if (waitedMs >= SILENT_PATIENCE_MS && waiter.thread === null) waiter.dropCancelled();
      if (!waiter.isWaiting) this.#waiting.delete(waiter);
      else if (realMs >= wait.deadlineMs) this.#refuseLate(waiter);
      else if (!this.#place(waiter, wait, usable) && waitedMs >= growAfterMs) unplaced += 1;
      if (waiter.keepsThread && waiter.thread === null) unassigned += 1;
    }
    this.#turns.count(unassigned);
    if (unplaced > 0 && !this.#areEnough(moving)) this.#threads.grow(unplaced);
    if (moving.length > 0 || this.#threads.canGrow) this.#progressAtMs = this.#clockMs;
    else if (this.#clockMs - this.#progressAtMs >= SILENT_PATIENCE_MS) {
      this.#progressAtMs = this.#clockMs;
      this.onStarved([...this.#waiting.keys()].map(({ name }) => name));
    }
    this.#watchdog = null;
    this.watch();
  }

  /** Returns true if another thread would only compete with these, which get from one volume to the next. */
  #areEnough(moving: readonly SqlThread[]): boolean {
    const { writers, limits } = this.#threads;
    if (this.#lateMs >= LATE_MS && moving.length >= limits.cores) return true;
    const quick = moving.filter(
      (thread) => thread.reservations.size === 0 && thread.heldMs(this.#clockMs) < BACKLOG_MS,
    );
    const starting = writers.filter(({ state }) => state === 'starting');
    return quick.length + starting.length >= limits.cores + WAITING_THREADS;
  }

  #someWaiters(): Set<Waiter> {
    const some = new Set<Waiter>();
    for (const waiter of this.#waiting.keys()) if (some.add(waiter).size === LOOKED_AT) break;
    this.#rotation ??= this.#waiting.keys();
    for (const waiter of this.#rotation) if (some.add(waiter).size === 2 * LOOKED_AT) return some;
    this.#rotation = null;
    return some;
  }

  /** Moves or invites the volume if that helps. Returns false if only another thread would. */
  #place(waiter: Waiter, wait: Wait, threads: readonly SqlThread[]): boolean {
    const nowMs = this.#clockMs;
    const home = waiter.thread;
    if (home !== null && waiter.isInvited && takesTurns(home, nowMs)) return true;
    const shared =
      waiter.keepsThread && !waiter.wantsOwnThread && this.#turns.isCrowded
        ? this.#turns.choose(home, nowMs)
        : null;
    if (shared !== null) {
      const isInvited = shared !== 'later' && this.#invite(waiter, shared);
      // The volume must not take a thread that other work needs.
      if (!isInvited && home?.isShared === false) waiter.evict();
      return true;
    }
    if (this.#placeAlone(waiter, wait, threads)) return true;
    const last = this.#mustShare(wait) ? this.#turns.lastResort(waiter.thread, nowMs) : null;
    if (last !== null) this.#invite(waiter, last);
    return false;
  }

  /** Returns true if no thread is left, or volumes keep them unexpectedly and faster than they start. */
  #mustShare({ sinceMs }: Wait): boolean {
    const { writers, canGrow, mayShare } = this.#threads;
    if (!mayShare) return false;
    if (!canGrow) return !writers.some((thread) => isMoving(thread, this.#clockMs));
    if (this.#clockMs - sinceMs < STUCK_MS) return false;
    return (
      writers.filter((thread) => thread.isSlow && takesTurns(thread, this.#clockMs)).length > OWN_THREADS
    );
  }

  #invite(waiter: Waiter, thread: SqlThread): boolean {
    if (waiter.thread !== thread && waiter.prepare()) this.#move(waiter, thread);
    if (waiter.thread !== thread) return false;
    waiter.invite();
    this.sharedTurns += 1;
    return true;
  }

  #placeAlone(waiter: Waiter, wait: Wait, threads: readonly SqlThread[]): boolean {
    const nowMs = this.#clockMs;
    const waitedMs = nowMs - wait.sinceMs;
    const home = waiter.thread;
    if (home !== null && !isHeld(home, nowMs) && !(waitedMs >= BACKLOG_MS && home.isSlow)) {
      if ((this.#surplus.get(home) ?? 0) > 0 && home.isClaimed) this.#spread(waiter, home);
      return true;
    }
    if (home !== null && nowMs < wait.staysUntilMs && isMoving(home, nowMs)) return true;
    if (!waiter.prepare()) return true;
    const others = threads.filter(
      (thread) => thread !== home && thread.takesAssignments && !isHeld(thread, nowMs),
    );
    // A volume leaves a queue that advances only for a thread that has none.
    const mayQueue = home === null || home.isShared || home.heldMs(nowMs) >= BACKLOG_MS;
    const free = others.filter(
      (thread) => !(mayQueue ? thread.isSlow : thread.isClaimed) && thread.reservations.size === 0,
    );
    const target = free.find(({ load }) => load < LOW_LOAD) ?? least(free, ({ load }) => load);
    if (target !== undefined) {
      this.#move(waiter, target);
      wait.staysUntilMs = nowMs + Math.max(BACKLOG_MS, waitedMs);
      return true;
    }
    if (
      home !== null &&
      home.heldMs(nowMs) >= STUCK_MS &&
      !(takesTurns(home, nowMs) && this.#mustShare(wait))
    )
      waiter.evict();
    if ((home === null || !isMoving(home, nowMs)) && (waitedMs >= BACKLOG_MS || !waiter.keepsThread)) {
      // The volume joins a queue, or the threads might serve their assigned volumes for ever.
      const shortest = least(others, ({ reservations }) => reservations.size);
      if (shortest !== undefined) this.#move(waiter, shortest);
    }
    return false;
  }

  /** Uses further cores for volumes whose statements are short but many. */
  #spread(waiter: Waiter, home: SqlThread): void {
    const writers = this.#threads.writers.filter(({ isShared }) => !isShared);
    const target = writers.find(
      (thread) => thread.takesAssignments && thread.load < LOW_LOAD && !thread.isClaimed,
    );
    if (target === undefined) {
      const working = writers.filter((thread) => thread.load >= LOW_LOAD || !thread.isSlow);
      if (working.length < this.#threads.limits.cores) this.#threads.grow(1);
    } else if (waiter.prepare()) {
      this.#surplus.set(home, (this.#surplus.get(home) ?? 0) - 1);
      this.#move(waiter, target);
    }
  }

  #move(waiter: Waiter, target: SqlThread): void {
    const hadAssignment = waiter.thread !== null;
    if (!waiter.moveTo(target) || !hadAssignment) return;
    this.moves += 1;
    target.neededAtMs = performance.now();
  }

  #refuseLate(waiter: Waiter): void {
    const waited = `the request waited ${this.#threads.limits.maxWaitMs / 1_000} s for a SQL thread, and has not run`;
    const [cause, nextStep] = waiter.prepare()
      ? [
          'other volumes keep all threads busy',
          'Retry later, end long statements, or raise --max-sql-threads.',
        ]
      : [
          "the volume's commits are not durable yet, or busy volumes fill the page caches",
          "Retry later. Check the storage nodes with 'tidemark status', or raise --cache-memory-bytes.",
        ];
    this.#refuse(waiter, `${waited}: ${cause}`, nextStep);
  }

  #refuse(waiter: Waiter, message: string, nextStep: string): void {
    if (waiter.refuse(new TidemarkError('OVERLOADED', message, { nextStep }))) this.refusals += 1;
  }
}

/** Returns true if other volumes keep the thread for so long that a further one should not wait for it. */
function isHeld(thread: SqlThread, nowMs: number): boolean {
  return thread.isShared || thread.heldMs(nowMs) >= (thread.isSlow ? SLOW_PATIENCE_MS : SILENT_PATIENCE_MS);
}

/** Returns true if the thread gets from one volume to the next. */
function isMoving(thread: SqlThread, nowMs: number): boolean {
  return thread.takesAssignments && !thread.isShared && thread.heldMs(nowMs) < SILENT_PATIENCE_MS;
}
