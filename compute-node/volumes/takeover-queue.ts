/**
 * Limits the takeovers that run at once. After a compute node has died, requests for all its volumes arrive together.
 * Without a limit, their calls would wait behind each other until they time out, and would delay the heartbeats.
 */
import { deadlinesOf } from '../../src/base/deadlines.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { Timers } from '../../src/env/env.ts';

/** This many share their messages and journal writes well. With far more, a takeover would outlast the time for which rivals wait. */
export const MAX_RUNNING = 48;
/** A longer queue could not be served within MAX_WAIT_MS. */
export const MAX_WAITING = 4_096;
export const MAX_WAIT_MS = 30_000;
/** A takeover gives up its place after this long, so that volumes without a quorum do not block the others. */
export const STUCK_AFTER_MS = 5_000;

type QueueTimers = Pick<Timers, 'after' | 'deadlines'>;

export class TakeoverQueue {
  readonly #timers: QueueTimers;
  /** Each function ends one wait, with a place or with a refusal. They are in the order of arrival. */
  readonly #waiting = new Set<(refusal?: TidemarkError) => void>();
  #running = 0;

  constructor(timers: QueueTimers) {
    this.#timers = timers;
  }

  /** Runs `takeOver` in its turn, or rejects with OVERLOADED without having begun it. */
  async run<T>(name: string, takeOver: () => Promise<T>): Promise<T> {
    if (this.#running < MAX_RUNNING) this.#running += 1;
    else await this.#awaitPlace(name);
    let isStuck = false;
    const timer = this.#timers.after(STUCK_AFTER_MS * deadlinesOf(this.#timers).factor, () => {
      isStuck = true;
      this.#freePlace();
    });
    try {
      return await takeOver();
    } finally {
      timer.cancel();
      if (!isStuck) this.#freePlace();
    }
  }

  /** Rejects the takeovers that have not begun. */
  refuseWaiting(reason: TidemarkError): void {
    for (const end of this.#waiting) end(reason);
  }

  #freePlace(): void {
    const [next] = this.#waiting;
    if (next === undefined) this.#running -= 1;
    else next();
  }

  #awaitPlace(name: string): Promise<void> {
    if (this.#waiting.size >= MAX_WAITING) throw this.#overloaded(name);
    return new Promise((resolve, reject) => {
      const end = (refusal?: TidemarkError): void => {
        this.#waiting.delete(end);
        timer.cancel();
        if (refusal === undefined) resolve();
        else reject(refusal);
      };
      const timer = this.#timers.after(MAX_WAIT_MS, () => end(this.#overloaded(name)));
      this.#waiting.add(end);
    });
  }

  #overloaded(name: string): TidemarkError {
    return new TidemarkError(
      'OVERLOADED',
      `volume '${name}' was not opened, because this compute node has ${this.#running + this.#waiting.size} volumes to open`,
      {
        nextStep: 'Retry the request. If the error persists, check the storage nodes with `tidemark status`.',
      },
    );
  }
}
