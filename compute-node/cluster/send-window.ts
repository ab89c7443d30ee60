/**
 * Adapts how many boxcars of a PG may await a quorum. If network latency dominates, a commit should not wait
 * for the previous one. If CPU dominates, a few large boxcars are more efficient, because each boxcar is work
 * for seven processes.
 *
 * The two cases are distinguished as in TCP Vegas (Brakmo and Peterson, 1995). Boxcars that take much longer
 * than the fastest one are queueing, so later records may as well wait here and be sent together.
 */
const SHRINK_ABOVE = 3;
const GROW_BELOW = 2;
/** The adjustment per boxcar: it takes eight boxcars to change the window by one. */
const STEP = 1 / 8;
/**
 * The delay estimate decays slowly, because batching hides contention that would return as soon as batching
 * stopped.
 */
const FORGET_STEP = 1 / 64;
/**
 * Delay samples are capped at this, because a boxcar that waited out an outage says nothing about queueing.
 */
const MOST_DELAY_MS = 10;
/** The minimum latency is measured again after this many boxcars, because the network may have changed. */
const QUICKEST_OF = 4_096;

export class SendWindow {
  readonly #most: number;
  #size: number;
  #quickestMs = Number.POSITIVE_INFINITY;
  /** The minimum latency among the last `#noted` boxcars. */
  #nextQuickestMs = Number.POSITIVE_INFINITY;
  #noted = 0;
  #delay = 0;

  constructor(most: number) {
    this.#most = most;
    this.#size = most;
  }

  get boxcars(): number {
    return Math.floor(this.#size);
  }

  /** The recent average latency of boxcars above the minimum, at most MOST_DELAY_MS. */
  get delayMs(): number {
    return this.#delay;
  }

  /** Records that a boxcar reached a quorum `elapsedMs` after it was made. */
  note(elapsedMs: number): void {
    this.#noteQuickest(elapsedMs);
    const change = Math.min(elapsedMs - this.#quickestMs, MOST_DELAY_MS) - this.#delay;
    this.#delay += change * (change > 0 ? STEP : FORGET_STEP);
    if (elapsedMs > SHRINK_ABOVE * this.#quickestMs) this.#size = Math.max(1, this.#size - STEP);
    else if (elapsedMs < GROW_BELOW * this.#quickestMs) this.#size = Math.min(this.#most, this.#size + STEP);
  }

  #noteQuickest(elapsedMs: number): void {
    this.#quickestMs = Math.min(this.#quickestMs, elapsedMs);
    this.#nextQuickestMs = Math.min(this.#nextQuickestMs, elapsedMs);
    this.#noted += 1;
    if (this.#noted < QUICKEST_OF) return;
    this.#quickestMs = this.#nextQuickestMs;
    this.#nextQuickestMs = Number.POSITIVE_INFINITY;
    this.#noted = 0;
  }
}
