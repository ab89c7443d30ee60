/** A real pool and dispatcher over a model of threads and volumes, for tests with fake timers. */
import { EventEmitter } from 'node:events';
import type { Worker } from 'node:worker_threads';
import type { Waiter } from '../../../compute-node/engine/pool/dispatcher.ts';
import type { EngineWorkers } from '../../../compute-node/engine/pool/engine-workers.ts';
import type { PoolLimits } from '../../../compute-node/engine/pool/limits.ts';
import type { Occupant, SqlThread } from '../../../compute-node/engine/pool/sql-thread.ts';
import { ThreadPool } from '../../../compute-node/engine/pool/thread-pool.ts';
import { ACTIVITY, type ThreadSetup } from '../../../compute-node/engine/thread-messages.ts';

const START_MS = 250;
const NEW_ASSIGNMENT_MS = 3;

export interface Batch {
  readonly ms: number;
  readonly isSlow?: boolean;
  readonly isExclusive?: boolean;
  /** Whether the volume keeps its thread afterwards, and if so, whether the batch's text shows that. */
  readonly keeps?: 'openly' | 'unexpectedly';
}

export const pause = (ms: number): Promise<void> =>
  new Promise((resolve) => Number.isFinite(ms) && setTimeout(resolve, ms));

class ModelThread {
  readonly queue = new Set<ModelVolume>();
  readonly claimed = new Set<ModelVolume>();
  activity: Int32Array = new Int32Array();
  activeMs = 0;
  #turns = 0;
  #isRunning = false;

  async pump(): Promise<void> {
    if (this.#isRunning) return;
    this.#isRunning = true;
    await pause(0);
    const mayRun = (volume: ModelVolume): boolean =>
      this.claimed.size === 0 || this.claimed.has(volume) || volume.isInvited;
    for (let next = [...this.queue].find(mayRun); next !== undefined; next = [...this.queue].find(mayRun))
      await this.#turn(next);
    this.#isRunning = false;
  }

  async #turn(volume: ModelVolume): Promise<void> {
    const { activity, claimed } = this;
    const { ms, isSlow, keeps } = volume.batch!;
    this.queue.delete(volume);
    activity[ACTIVITY.turn] = ++this.#turns;
    activity[ACTIVITY.assignment] = volume.assignment;
    if (!claimed.has(volume)) activity[ACTIVITY.claim] = this.#turns;
    activity[ACTIVITY.claims] = claimed.add(volume).size;
    if (isSlow) activity[ACTIVITY.isSlow] = 1;
    const tookMs = ms + (volume.hasNewAssignment ? NEW_ASSIGNMENT_MS : 0);
    await pause(tookMs);
    this.activeMs += tookMs;
    volume.mostCompany = Math.max(volume.mostCompany, claimed.size - 1);
    if (keeps === undefined) claimed.delete(volume);
    activity[ACTIVITY.turn] = 0;
    activity[ACTIVITY.claims] = claimed.size;
    activity[ACTIVITY.isSlow] = Number(claimed.size > 0);
    if (claimed.size === 0) activity[ACTIVITY.claim] = 0;
    volume.finish(keeps === undefined);
  }
}

export class ModelVolume implements Waiter, Occupant {
  readonly name = 'model';
  thread: SqlThread | null = null;
  assignment = 0;
  hasNewAssignment = false;
  batch: Batch | null = null;
  /** The most volumes that were ever claimed beside this one. */
  mostCompany = 0;
  readonly #world: SimulatedPool;
  #settle: (error?: Error) => void = () => {};

  constructor(world: SimulatedPool) {
    this.#world = world;
  }

  get #model(): ModelThread | undefined {
    return this.thread === null ? undefined : this.#world.models.get(this.thread);
  }

  get isWaiting(): boolean {
    return this.batch !== null && !this.#model?.claimed.has(this);
  }

  get keepsThread(): boolean {
    return this.batch?.keeps === 'openly';
  }

  get wantsOwnThread(): boolean {
    return this.batch?.isExclusive === true;
  }

  get isInvited(): boolean {
    return this.thread?.guests.has(this.assignment) === true;
  }

  /** Resolves with the time until the batch has ended. */
  run(batch: Batch): Promise<number> {
    const startMs = performance.now();
    return new Promise((resolve, reject) => {
      this.#settle = (error) => (error ? reject(error) : resolve(performance.now() - startMs));
      this.batch = batch;
      this.#post();
      if (this.isWaiting) this.#world.pool.dispatcher.request(this);
    });
  }

  finish(rests: boolean, error?: Error): void {
    if (rests)
      for (const assignments of [
        this.thread?.guests,
        this.thread?.reservations,
        this.thread?.exclusiveAssignments,
      ])
        assignments?.delete(this.assignment);
    [this.batch, this.hasNewAssignment] = [null, false];
    this.#world.pool.dispatcher.forget(this);
    this.#settle(error);
  }

  invite(): void {
    this.thread?.invite(this.assignment);
    this.#post();
  }

  moveTo(thread: SqlThread): boolean {
    if (!this.evict()) return false;
    [this.thread, this.assignment, this.hasNewAssignment] = [thread, thread.admit(this), true];
    this.#post();
    return true;
  }

  evict(): boolean {
    if (this.#model?.claimed.has(this)) return false;
    this.#model?.queue.delete(this);
    this.thread?.remove(this.assignment);
    this.thread = null;
    return true;
  }

  refuse(error: Error): boolean {
    if (!this.evict()) return false;
    this.finish(true, error);
    return true;
  }

  isIdle = (): boolean => this.batch === null && !this.#model?.claimed.has(this);
  prepare = (): boolean => true;
  dropCancelled(): void {}
  receive(): void {}
  onLost(): void {}

  #post(): void {
    if (this.keepsThread) this.thread?.reservations.add(this.assignment);
    if (this.wantsOwnThread) this.thread?.exclusiveAssignments.add(this.assignment);
    this.#model?.queue.add(this);
    void this.#model?.pump();
  }
}

export class SimulatedPool {
  readonly pool: ThreadPool;
  readonly models = new Map<SqlThread, ModelThread>();
  #volumes = 0;
  #spare = Promise.resolve();

  constructor(limits: Partial<PoolLimits> = {}) {
    this.pool = new ThreadPool({ take: () => this.#take() } as EngineWorkers, { cores: 2, ...limits });
    Object.defineProperty(this.pool.open, 'size', { get: () => this.#volumes });
  }

  volumes(count: number): ModelVolume[] {
    this.#volumes += count;
    return Array.from({ length: count }, () => new ModelVolume(this));
  }

  #take(): ReturnType<EngineWorkers['take']> {
    const model = new ModelThread();
    const index = this.pool.writers.length;
    queueMicrotask(() => this.models.set(this.pool.writers[index]!, model));
    const worker: EventEmitter = Object.assign(new EventEmitter(), {
      ref: () => {},
      unref: () => {},
      terminate: () => worker.emit('exit'),
      performance: {
        eventLoopUtilization: () => ({ active: model.activeMs, idle: performance.now() - model.activeMs }),
      },
      postMessage: ({ kind, activity }: ThreadSetup) => {
        if (kind === 'thread') model.activity = activity;
      },
    });
    const loaded = this.#spare;
    this.#spare = pause(START_MS);
    return { worker: worker as Worker, loaded };
  }
}
