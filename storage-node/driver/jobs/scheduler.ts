/**
 * Runs a node's background jobs, and tells them how busy the node is and how much disk space they may use.
 *
 * Invariants
 * 1. No job waits for another job's step, so a long one delays neither the erasure nor the deletion of dead files.
 * 2. No step begins before `start` or after `stop`. A job that fails is reported, and is not resumed.
 * 3. Time comes only from the given clock and timers, because the simulator runs this code.
 */
import type { ReadFreeSpace } from '../../../src/adapters/free-space.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { Clock, Timer, Timers } from '../../../src/env/env.ts';
import { isShort } from '../../../src/messages/shortages.ts';
import type { DiskSpace } from '../../../src/messages/status.ts';
import type { Conditions, Load } from '../../adapters/file-collector.ts';
import type { MachineLoad } from '../../adapters/machine-load.ts';
import { Idleness } from './idleness.ts';
import { Pacer, type Rivals } from './pacer.ts';

/** Yields after each step: a pause in milliseconds, or a condition for the next step, which each tick checks. */
export type Steps = AsyncGenerator<number | (() => boolean), void>;

interface JobOptions {
  /** True if every error means that the store is unreadable. Otherwise only CORRUPT does, and the rest are fatal. */
  readonly blamesStore?: boolean;
  /** True if a step may wait for the journal or the store writer, which never answer after a failure. */
  readonly mayHang?: boolean;
  /** Ends a long step early. */
  readonly interrupt?: () => Promise<unknown>;
}

interface Job extends JobOptions {
  readonly steps: Steps;
  timer?: Timer;
  isDue?: (() => boolean) | undefined;
  wasDue?: boolean;
  pausedUntilMs?: number | undefined;
  running?: Promise<unknown>;
}

interface SchedulerOptions {
  readonly gauges: { readonly disk: DiskSpace | null; readonly machine?: Pick<MachineLoad, 'isSaturated'> };
  /** Reads the free space between the gauges' samples, in which other nodes could fill a shared disk. */
  readonly readSpace?: ReadFreeSpace | undefined;
  readonly clock: Pick<Clock, 'now'>;
  readonly timers: Pick<Timers, 'after'>;
  readonly onFatal: (error: Error) => void;
  readonly onStoreFault: (error: Error) => void;
}

/** A pause of this length needs no timer. It ends on a tick, and those come at least once a second. */
const TICKED_PAUSE_MS = 2_000;
/** A node counts as serving for this long after a request, because a scan visits the nodes in turn. */
const SERVING_MS = 1_000;
/** Appends of this size in about a second are bulk writes. */
const BULK_BYTES = 1 * MIB;
/** Bulk writes count for this long, because the writer of large commits sends nothing while its next statement runs. */
const BULK_MS = 30_000;
/** A rewrite leaves this much disk space to LevelDB, whose failed write would be fatal. */
const RESERVED_BYTES = 16 * MIB;
/**
 * A compaction writes before it deletes, and a failed write stops the node. It therefore needs this share of the
 * space that transactions need: 32 MiB, or less on a small disk.
 */
const ROOM_SHARE = 1 / 12;

export class JobScheduler implements Conditions {
  readonly idleness = new Idleness();
  readonly #options: SchedulerOptions;
  readonly #jobs: Job[] = [];
  readonly #pacer = new Pacer();
  #isStopped = false;
  /** When a read or an append last arrived. */
  #servedAtMs = Number.NEGATIVE_INFINITY;
  /** The size of the appends until then. It fades with a time constant of SERVING_MS. */
  #appendedBytes = 0;
  #bulkAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: SchedulerOptions) {
    this.#options = options;
  }

  /** Jobs are added before `start`. */
  add(steps: Steps, options: JobOptions = {}): void {
    this.#jobs.push({ ...options, steps });
  }

  start(): void {
    for (const job of this.#jobs) this.#resume(job);
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    for (const job of this.#jobs) {
      job.timer?.cancel();
      job.running = Promise.allSettled([job.running, job.interrupt?.()]);
    }
  }

  /** Resolves, after `stop`, when the running steps have ended. After a failure, it skips those that may never end. */
  async ended(hasFailed: boolean): Promise<void> {
    for (const { running, mayHang } of this.#jobs) if (!(hasFailed && mayHang)) await running;
  }

  /** True while a job that waited for a condition is at work, because its next condition may hold at once. */
  get needsTick(): boolean {
    return this.#jobs.some(({ wasDue }) => wasDue === true);
  }

  onTick(): void {
    const { nowMs } = this;
    this.idleness.onTick(nowMs);
    for (const job of this.#jobs) {
      if (job.pausedUntilMs !== undefined && nowMs >= job.pausedUntilMs) this.#resume(job);
      if (job.isDue === undefined) continue;
      job.wasDue = job.isDue();
      if (job.wasDue) this.#resume(job);
    }
  }

  /** Notes that a read or an append has arrived. */
  noteServing(appendedBytes: number): void {
    const { nowMs } = this;
    this.#appendedBytes =
      this.#appendedBytes * Math.exp((this.#servedAtMs - nowMs) / SERVING_MS) + appendedBytes;
    this.#servedAtMs = nowMs;
    if (this.#appendedBytes >= BULK_BYTES) this.#bulkAtMs = nowMs;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  get nowMs(): number {
    return this.#options.clock.now().monotonicMs;
  }

  get isShort(): boolean {
    const { disk } = this.#options.gauges;
    return disk !== null && isShort(disk);
  }

  get hasRoomToCompact(): boolean {
    const { disk } = this.#options.gauges;
    return disk === null || disk.freeBytes >= disk.neededBytes * ROOM_SHARE;
  }

  /**
   * Garbage collection rests while the node serves reads or commits, and while the machine has no idle core, because
   * another node on it may be serving. On a nearly full disk it never rests.
   */
  rivals(): Rivals {
    const { machine } = this.#options.gauges;
    const { nowMs } = this;
    const hasRivals = nowMs - this.#servedAtMs < SERVING_MS || machine?.isSaturated(nowMs) === true;
    if (!hasRivals || this.isShort) return 'none';
    return nowMs - this.#bulkAtMs < BULK_MS ? 'bulk' : 'some';
  }

  /** Returns how long garbage collection should rest after a short step. */
  restMs(): number {
    return this.#pacer.restMs(this.nowMs, this.rivals());
  }

  readonly load = (): Load => {
    if (this.isShort) return 'short';
    return this.idleness.isIdle ? 'idle' : 'busy';
  };

  readonly spareBytes = async (): Promise<number> => {
    const { readSpace, gauges } = this.#options;
    const space = (await readSpace?.().catch(() => null)) ?? gauges.disk;
    return (space?.freeBytes ?? Number.POSITIVE_INFINITY) - RESERVED_BYTES;
  };

  readonly pause = async (): Promise<void> => {
    const restMs = this.restMs();
    if (restMs > 0) await new Promise<void>((resolve) => this.#options.timers.after(restMs, resolve));
  };

  #resume(job: Job): void {
    if (this.#isStopped) return;
    const { timers, onFatal, onStoreFault } = this.#options;
    job.isDue = undefined;
    job.pausedUntilMs = undefined;
    job.running = job.steps.next().then(
      ({ done, value }) => {
        job.wasDue &&= typeof value === 'function';
        if (done || this.#isStopped) return;
        if (typeof value === 'function') job.isDue = value;
        else if (value < TICKED_PAUSE_MS) job.timer = timers.after(value, () => this.#resume(job));
        else job.pausedUntilMs = this.nowMs + value;
      },
      (error: Error) => {
        if (this.#isStopped) return;
        if (job.blamesStore || isTidemarkError(error, 'CORRUPT')) onStoreFault(error);
        else onFatal(error);
      },
    );
  }
}
