/** Makes garbage collection rest between its steps, in proportion to the time that they take. */

/** What competes with garbage collection. `bulk` stands for writes that produce garbage quickly. */
export type Rivals = 'none' | 'some' | 'bulk';

/** With a twelfth of the time each, six nodes on one machine take half a core. They need two thirds to keep up with bulk writes. */
export const REST_PER_WORK: Readonly<Record<Rivals, number>> = { none: 0, some: 11, bulk: 1 / 2 };
/** A longer step has mostly waited, or was the first for a while. */
const MAX_STEP_MS = 50;

export class Pacer {
  #resumedMs = Number.NEGATIVE_INFINITY;

  /** Returns how long to rest after the step that has just ended. */
  restMs(nowMs: number, rivals: Rivals): number {
    // Tasks that share a pacer rest together.
    if (nowMs < this.#resumedMs) return rivals === 'none' ? 0 : this.#resumedMs - nowMs;
    const restMs = Math.min(nowMs - this.#resumedMs, MAX_STEP_MS) * REST_PER_WORK[rivals];
    this.#resumedMs = nowMs + restMs;
    return restMs;
  }
}
