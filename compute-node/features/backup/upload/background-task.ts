/** A background task that runs on request, never overlaps with itself, and is retried after a failure. */
import { isTidemarkError, TidemarkError } from '../../../../src/base/errors.ts';
import type { Timer } from '../../../../src/env/env.ts';
import type { BackupContext } from './context.ts';
import type { Permits } from './permits.ts';

type Context = Pick<BackupContext, 'clock' | 'timers' | 'limits' | 'logger'>;

export class BackgroundTask {
  readonly #context: Context;
  readonly #what: string;
  readonly #work: () => Promise<void>;
  readonly #permits: Permits | undefined;
  readonly #onGranted = (): void => this.#plan();
  #timer: Timer | null = null;
  #dueMs = Number.POSITIVE_INFINITY;
  #notBeforeMs = 0;
  #failures = 0;
  #error: TidemarkError | null = null;
  #isRunning = false;
  #isStopped = false;
  #isUrgent = false;
  #isQueued = false;

  /** `what` names the task at the start of its log messages. Each run waits for one of the `permits`. */
  constructor(context: Context, what: string, work: () => Promise<void>, permits?: Permits) {
    this.#context = context;
    this.#what = what;
    this.#work = work;
    this.#permits = permits;
  }

  /** The error of the last run, or null if it succeeded. */
  get error(): TidemarkError | null {
    return this.#error;
  }

  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** True while a run waits for its permit. */
  get isQueued(): boolean {
    return this.#isQueued && !this.#isStopped;
  }

  /** Schedules a run within `delayMs`. After a failure, the run still waits for the backoff to end. */
  within(delayMs: number): void {
    const dueMs = this.#nowMs() + delayMs;
    if (dueMs >= this.#dueMs) return;
    this.#dueMs = dueMs;
    this.#plan();
  }

  /** Schedules a run that a caller is waiting for. It needs no permit. */
  urge(): void {
    this.#isUrgent = true;
    this.#dueMs = this.#nowMs();
    this.#plan();
  }

  /** Prevents further runs. A run in progress is not interrupted. */
  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
    if (!this.#isRunning) this.#permits?.release(this.#onGranted);
  }

  #plan(): void {
    if (this.#isRunning || this.#isStopped || this.#dueMs === Number.POSITIVE_INFINITY) return;
    this.#timer?.cancel();
    const delayMs = Math.max(this.#dueMs, this.#notBeforeMs) - this.#nowMs();
    this.#timer = this.#context.timers.after(Math.max(0, delayMs), () => void this.#run());
  }

  async #run(): Promise<void> {
    const { logger, limits } = this.#context;
    this.#timer = null;
    this.#isQueued = this.#permits?.request(this.#onGranted) === false && !this.#isUrgent;
    if (this.#isQueued) return;
    this.#isUrgent = false;
    this.#isRunning = true;
    this.#dueMs = Number.POSITIVE_INFINITY;
    try {
      await this.#work();
      if (this.#error !== null) logger.log('info', `${this.#what} succeeded after earlier failures`);
      this.#error = null;
      this.#failures = 0;
    } catch (cause) {
      // Catch every error: even a bug in the backup must not cause an outage.
      const error = isTidemarkError(cause) ? cause : new TidemarkError('INTERNAL', String(cause), { cause });
      if (error.code !== this.#error?.code && !this.#isStopped)
        logger.log('warn', `${this.#what} failed; will retry (commits are not affected)`, { error });
      this.#error = error;
      this.#failures += 1;
      this.#notBeforeMs = this.#nowMs() + Math.min(limits.retryMs * this.#failures, limits.timeoutMs);
      this.#dueMs = this.#notBeforeMs;
    }
    this.#isRunning = false;
    this.#permits?.release(this.#onGranted);
    this.#plan();
  }

  #nowMs(): number {
    return this.#context.clock.now().monotonicMs;
  }
}
