/** Decides when to restart a process, or one of several storage nodes within a process. */
import { doubled } from '../base/backoff.ts';
import { isTidemarkError } from '../base/errors.ts';

const FIRST_PAUSE_MS = 250;
const MAX_PAUSE_MS = 10_000;
/** After running this long, it counts as healthy and the backoff resets. */
const HEALTHY_MS = 30_000;
/** A killed predecessor may hold its files and ports for this long. */
const IN_USE_RETRY_MS = 10_000;
const IN_USE_PAUSE_MS = 250;

/** Computes exponential backoff for repeated restarts. */
export class RestartPauses {
  #nextMs = FIRST_PAUSE_MS;

  /** Returns the next delay. `ranMs` is how long the last attempt ran, or 0 if it failed to start. */
  next(ranMs: number): number {
    if (ranMs > HEALTHY_MS) this.#nextMs = FIRST_PAUSE_MS;
    const pauseMs = this.#nextMs;
    this.#nextMs = doubled(pauseMs, MAX_PAUSE_MS);
    return pauseMs;
  }
}

/** Calls `start`, and retries on IN_USE for up to IN_USE_RETRY_MS while `isWanted` returns true. */
export async function startWhenFree<T>(start: () => Promise<T>, isWanted: () => boolean): Promise<T> {
  const deadlineMs = performance.now() + IN_USE_RETRY_MS;
  for (;;) {
    try {
      return await start();
    } catch (error) {
      const isPassing = isTidemarkError(error, 'IN_USE') && performance.now() < deadlineMs;
      if (!isPassing || !isWanted()) throw error;
      await new Promise((resolve) => setTimeout(resolve, IN_USE_PAUSE_MS));
    }
  }
}
