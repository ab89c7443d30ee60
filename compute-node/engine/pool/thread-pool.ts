/**
 * The SQL threads that all volumes of a compute node share. It starts threads as they are needed, and ends those that
 * no longer are. Reader threads are a set of their own, because their priority cannot be raised again.
 */
import { everyInBackground } from '../../../src/adapters/timers.ts';
import { Shares } from '../../../src/base/fair-shares.ts';
import { brokenError } from '../outcome.ts';
import { processMemoryBudget } from '../wasm/memory-budget.ts';
import type { ThreadRole } from '../worker-messages.ts';
import { AwakeVolumes, type Sleeper } from './awake-volumes.ts';
import { Dispatcher } from './dispatcher.ts';
import type { EngineWorkers } from './engine-workers.ts';
import { DEFAULT_POOL_LIMITS, type PoolLimits } from './limits.ts';
import { least, SqlThread, type WriterThreads } from './sql-thread.ts';

export interface PoolStatus {
  readonly writers: number;
  readonly maxWriters: number;
  readonly readers: number;
  readonly spares: number;
  readonly awakeVolumes: number;
  readonly waitingVolumes: number;
  readonly moves: number;
  readonly wakes: number;
  readonly refusals: number;
  readonly sharedTurns: number;
}

const TICK_MS = 500;
/** A writer thread ends when the others have been enough for this long. */
const UNNEEDED_MS = 30_000;
const NEEDED_LOAD = 0.2;
/** A start takes a core for a quarter of a second, and the need may have passed by then. */
const MAX_STARTING = 2;
/**
 * The largest holder gets no reader beyond this. Smaller ones may double it, which spares running reads. A volume gets
 * its first reader even then, up to as many more as there may be writer threads.
 */
const MAX_READERS = 16;
/** The operator is warned, at most once in the interval, when this share of the writer threads is in use. */
const WARNING_SHARE = 0.8;
const WARNING_INTERVAL_MS = 600_000;

export class ThreadPool implements WriterThreads {
  readonly limits: PoolLimits;
  readonly dispatcher: Dispatcher;
  readonly awake: AwakeVolumes;
  /** All volumes of the pool, also those that sleep. */
  readonly open = new Set<Sleeper>();
  onTick: () => void = () => {};
  readonly #readerHolders = new WeakMap<SqlThread, string>();
  readonly #workers: EngineWorkers;
  readonly #onScarce: (status: PoolStatus) => void;
  readonly #threads: Record<ThreadRole, readonly SqlThread[]> = { writer: [], reader: [] };
  readonly #timer = everyInBackground(TICK_MS, () => this.tick(performance.now()));
  #warnedAtMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;

  constructor(
    workers: EngineWorkers,
    limits: Partial<PoolLimits> = {},
    onScarce: (status: PoolStatus) => void = () => {},
  ) {
    this.#workers = workers;
    this.limits = { ...DEFAULT_POOL_LIMITS, ...limits };
    this.#onScarce = onScarce;
    this.dispatcher = new Dispatcher(this);
    this.awake = new AwakeVolumes(this.limits);
  }

  get writers(): readonly SqlThread[] {
    return this.#threads.writer;
  }

  get canGrow(): boolean {
    const hasRoom = this.writers.length < this.limits.maxSqlThreads && !this.#lacksMemory;
    return hasRoom || this.writers.some(({ state }) => state !== 'ready');
  }

  /** With two writer threads, one long statement does not stop the other volumes. */
  get #lacksMemory(): boolean {
    const isOptional = this.writers.length >= 2 && this.#workers.spares === 0 && !this.limits.threadPerVolume;
    return isOptional && processMemoryBudget.lacksRoomForWriter;
  }

  get mayShare(): boolean {
    return !this.limits.threadPerVolume && this.open.size > this.limits.maxSqlThreads;
  }

  get status(): PoolStatus {
    const { moves, refusals, sharedTurns, waiting } = this.dispatcher;
    return {
      writers: this.writers.length,
      maxWriters: this.limits.maxSqlThreads,
      readers: this.#threads.reader.length,
      spares: this.#workers.spares,
      awakeVolumes: this.awake.size,
      waitingVolumes: waiting,
      moves,
      wakes: this.awake.wakes,
      refusals,
      sharedTurns,
    };
  }

  /** Resolves once `count` more volumes could run statements without waiting for a thread to start. */
  async whenReady(count: 1 | 2 = 1): Promise<void> {
    const free = this.writers.filter((thread) => thread.takesAssignments && !thread.isSlow).length;
    if (free < count) await this.#workers.whenReady(count - free);
  }

  grow(volumes: number): void {
    const { maxSqlThreads, threadPerVolume } = this.limits;
    const live = this.writers.filter(({ state }) => state !== 'ending');
    const starting = live.filter(({ state }) => state === 'starting').length;
    if (this.#isClosed || starting >= Math.min(volumes, MAX_STARTING) || this.#lacksMemory) return;
    if (live.length >= maxSqlThreads) {
      const idle = threadPerVolume ? live.filter((thread) => thread.assignments > 0 && thread.isIdle) : [];
      if (least(idle, ({ neededAtMs }) => neededAtMs)?.evictAll() !== true) return;
    }
    this.#start('writer');
  }

  /** Returns a reader thread without an assignment, or null at the limit. `isFirst` means that the volume has none yet. */
  takeReader(isFirst: boolean, holder = ''): SqlThread | null {
    const live = this.#threads.reader.filter(({ state }) => state !== 'ending');
    const shares = Shares.of(live, (thread) => this.#readerHolders.get(thread) ?? '');
    const victims =
      live.length >= MAX_READERS && !live.some(({ isIdle }) => isIdle) ? shares.victimsFor(holder) : [];
    for (const victim of victims) victim.demote();
    const isSmaller = live.length < 2 * MAX_READERS && victims.length > 0;
    const thread = this.#findReader(live, isFirst || isSmaller);
    if (thread !== null) this.#readerHolders.set(thread, holder);
    return thread;
  }

  #findReader(live: readonly SqlThread[], mayOverdraw: boolean): SqlThread | null {
    const hasMemory = live.length === 0 || this.#workers.spares > 0 || processMemoryBudget.hasRoomForThread;
    const hasRoom = hasMemory && live.length < MAX_READERS;
    if (this.#isClosed) return null;
    if (this.limits.threadPerVolume && hasRoom) return this.#start('reader');
    const freed = live.find((thread) => thread.isIdle && thread.evictAll());
    if (freed !== undefined) return freed.state === 'ending' ? this.#start('reader') : freed;
    return hasRoom || (mayOverdraw && hasMemory && live.length < MAX_READERS + this.limits.maxSqlThreads)
      ? this.#start('reader')
      : null;
  }

  /** A timer calls this. */
  tick(nowMs: number): void {
    this.awake.tick(nowMs);
    this.onTick();
    for (const thread of this.#threads.reader) if (thread.assignments === 0 && thread.isIdle) thread.end();
    const ready = this.writers.filter(({ state }) => state === 'ready');
    const claimed = ready.filter(({ isClaimed }) => isClaimed).length;
    if (
      claimed >= WARNING_SHARE * this.limits.maxSqlThreads &&
      nowMs - this.#warnedAtMs >= WARNING_INTERVAL_MS
    ) {
      this.#warnedAtMs = nowMs;
      this.#onScarce(this.status);
    }
    const shared = ready.filter(({ takesAssignments }) => takesAssignments);
    for (const thread of shared) {
      thread.measure(nowMs);
      if (thread.load >= NEEDED_LOAD || thread.isSlow) thread.neededAtMs = nowMs;
    }
    this.dispatcher.tick();
    if (shared.every(({ isShared, isKept }) => isShared || isKept)) this.#addFreeWriter();
    // The first free thread stays, and takes the volumes of the others.
    const further = shared.filter(({ isClaimed, isShared }) => !isClaimed && !isShared).slice(1);
    const unneeded = further.findLast((thread) => nowMs - thread.neededAtMs >= UNNEEDED_MS && thread.isIdle);
    if (unneeded?.evictAll() === true) unneeded.end();
  }

  /** Resolves when all threads have exited. */
  close(): Promise<void> {
    this.#isClosed = true;
    this.#timer.cancel();
    return this.#workers.close();
  }

  /** Starts a thread for the volumes that have none, before they ask for it. */
  #addFreeWriter(): void {
    const claims = this.writers.reduce((sum, { claims }) => sum + claims, 0);
    const isWanted = this.awake.size > claims || this.writers.some(({ isShared }) => isShared);
    if (claims > 0 && isWanted && !this.limits.threadPerVolume) this.grow(1);
  }

  #start(role: ThreadRole): SqlThread {
    // A long read keeps its writer thread too, and the other volumes need the spare more urgently.
    if (role === 'reader' && this.#workers.spares > 0 && this.writers.every(({ isClaimed }) => isClaimed))
      this.#addFreeWriter();
    const started = this.#workers.take(role === 'writer' && this.writers.length > 0);
    const thread = new SqlThread(started, role, this.limits);
    this.#threads[role] = [...this.#threads[role], thread];
    void thread.exited.then((cause) => {
      this.#threads[role] = this.#threads[role].filter((other) => other !== thread);
      this.dispatcher.watch();
      // If threads cannot start at all, clients must learn why.
      if (!thread.hasHadAssignment && this.writers.length === 0)
        this.dispatcher.refuseUnassigned(brokenError(cause));
    });
    return thread;
  }
}
