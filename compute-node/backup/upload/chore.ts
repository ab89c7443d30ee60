/** Work in the background that runs once at a time, when it is asked for, and again after it has failed. */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { Timer } from '../../../src/env/env.ts';
import type { BackupContext } from './context.ts';

type Context = Pick<BackupContext, 'clock' | 'timers' | 'limits' | 'logger'>;

export class Chore {
  readonly #context: Context;
  readonly #what: string;
  readonly #work: () => Promise<void>;
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;
  #notBeforeMs = 0;
  #failures = 0;
  #error: TidemarkError | null = null;
  #isRunning = false;
  #isStopped = false;

  /** `what` begins the lines that are logged. */
  constructor(context: Context, what: string, work: () => Promise<void>) {
    this.#context = context;
    this.#what = what;
    this.#work = work;
  }

  /** Of its last run. */
  get error(): TidemarkError | null {
    return this.#error;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** A run is to begin by then; after a failure, not before its pause is over. */
  within(delayMs: number): void {
    const dueMs = this.#nowMs() + delayMs;
    if (dueMs >= this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#plan();
  }

  /** A run under way goes on to its end. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #plan(): void {
    if (this.#isRunning || this.#isStopped || this.#dueMs === Number.POSITIVE_INFINITY) return;
    this.#timer?.cancel();
    const delayMs = Math.max(this.#dueMs, this.#notBeforeMs) - this.#nowMs();
    this.#timer = this.#context.timers.after(Math.max(0, delayMs), () => void this.#run());
  }

  async #run(): Promise<void> {
    const { logger, limits } = this.#context;
    this.#isRunning = true;
    this.#dueMs = Number.POSITIVE_INFINITY;
    try {
      await this.#work();
      if (this.#error !== null) logger.log('info', `${this.#what} works again`);
      this.#error = null;
      this.#failures = 0;
    } catch (cause) {
      // Not even a bug here is worth an outage.
      const error = isTidemarkError(cause) ? cause : new TidemarkError('INTERNAL', String(cause), { cause });
      if (error.code !== this.#error?.code && !this.#isStopped)
        logger.log('warn', `${this.#what} fails, and is tried again; commits go on`, { error });
      this.#error = error;
      this.#failures += 1;
      this.#notBeforeMs = this.#nowMs() + Math.min(limits.retryMs * this.#failures, limits.patienceMs);
      this.#dueMs = this.#notBeforeMs;
    }
    this.#isRunning = false;
    this.#plan();
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}
