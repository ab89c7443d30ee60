/** Makes a background task rest between its steps, in proportion to the time that they take. */

/** A task that rests gets a quarter of the time. */
const REST_PER_WORK = 3;
/** A longer step has mostly waited, or was the first for a while. */
const MAX_STEP_MS = 50;

export class Pacer {
  #resumedMs = Number.NEGATIVE_INFINITY;

  /** Returns how long to rest after the step that has just ended. */
  restMs(nowMs: number, hasRivals: boolean): number {
    // Tasks that share a pacer rest together.
    if (nowMs < this.#resumedMs) return hasRivals ? this.#resumedMs - nowMs : 0;
    const stepMs = Math.min(nowMs - this.#resumedMs, MAX_STEP_MS);
    const restMs = hasRivals ? stepMs * REST_PER_WORK : 0;
    this.#resumedMs = nowMs + restMs;
    return restMs;
  }
}
