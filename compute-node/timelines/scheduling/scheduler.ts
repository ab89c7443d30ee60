/** Runs a compute node's periodic background work from one timer. A slow task delays no other. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Clock, Timer, Timers } from '../../../src/env/env.ts';

const TICK_MS = 1_000;
/** One outage can fail a step for every volume. */
const WARNINGS_PER_RUN = 10;

export interface PeriodicWork {
  /** A whole number of seconds. */
  readonly intervalMs: number;
  /** The warning to log when the work fails, such as 'could not expire old history'. */
  readonly failure: string;
  readonly work: () => Promise<void>;
}

export class TaskScheduler {
  readonly #logger: Logger;
  readonly #intervalsMs = new Map<PeriodicTask, number>();
  readonly #timer: Timer;

  constructor({ clock, timers, logger }: { clock: Clock; timers: Timers; logger: Logger }) {
    this.#logger = logger;
    const startedAtMs = clock.now().monotonicMs;
    let elapsedMs = 0;
    this.#timer = timers.every(TICK_MS, () => {
      const beforeMs = elapsedMs;
      // A late tick must not postpone the tasks with long intervals.
      elapsedMs = Math.max(beforeMs + TICK_MS, clock.now().monotonicMs - startedAtMs);
      for (const [task, intervalMs] of this.#intervalsMs)
        if (elapsedMs - (elapsedMs % intervalMs) > beforeMs && !task.isStopped) void task.run();
    });
  }

  every(work: PeriodicWork): PeriodicTask {
    const task = new PeriodicTask(this.#logger, work);
    this.#intervalsMs.set(task, work.intervalMs);
    return task;
  }

  /** Stops all tasks without waiting for their runs. */
  stop(): void {
    this.#timer.cancel();
    for (const task of this.#intervalsMs.keys()) void task.stop();
  }
}

/** Work that never overlaps with itself. The next run retries what failed. */
export class PeriodicTask {
  readonly #logger: Logger;
  readonly #options: PeriodicWork;
  #running: Promise<void> | null = null;
  #isStopped = false;
  #warnings = 0;

  constructor(logger: Logger, options: PeriodicWork) {
    this.#logger = logger;
    this.#options = options;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Starts a run now, or joins the run in progress. */
  run(): Promise<void> {
    this.#running ??= this.attempt(this.#options.work).finally(() => {
      this.#running = null;
      this.#warnings = 0;
    });
    return this.#running;
  }

  /** Runs one step of the work and logs its failure, so that the other steps still run. Only a bug rejects. */
  async attempt(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      this.#warnings += 1;
      if (!this.#isStopped && this.#warnings <= WARNINGS_PER_RUN)
        this.#logger.log('warn', `${this.#options.failure}; will retry`, { error });
    }
  }

  /** Starts no further runs. Resolves when the run in progress has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#running;
  }
}
