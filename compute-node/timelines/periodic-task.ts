/** Background work that runs at an interval and never overlaps with itself. The next run retries what failed. */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { Timer } from '../../src/env/env.ts';
import type { ComputeContext } from './context.ts';

export interface PeriodicWork {
  readonly intervalMs: number;
  /** The warning to log when the work fails, such as 'could not expire old history'. */
  readonly failure: string;
  readonly work: () => Promise<void>;
}

export class PeriodicTask {
  readonly #logger: ComputeContext['logger'];
  readonly #options: PeriodicWork;
  readonly #timer: Timer;
  #running: Promise<void> | null = null;
  #isStopped = false;

  constructor({ timers, logger }: Pick<ComputeContext, 'timers' | 'logger'>, options: PeriodicWork) {
    this.#logger = logger;
    this.#options = options;
    this.#timer = timers.every(options.intervalMs, () => void this.run());
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  /** Starts a run now, or joins the run in progress. */
  run(): Promise<void> {
    this.#running ??= this.attempt(this.#options.work).finally(() => {
      this.#running = null;
    });
    return this.#running;
  }

  /** Runs one step of the work and logs its failure, so that the other steps still run. Only a bug rejects. */
  async attempt(step: () => Promise<void>): Promise<void> {
    try {
      await step();
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      if (!this.#isStopped) this.#logger.log('warn', `${this.#options.failure}; will retry`, { error });
    }
  }

  /** Starts no further runs. Resolves when the run in progress has ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#timer.cancel();
    await this.#running;
  }
}
