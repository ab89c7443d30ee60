/**
 * The time by which history expires where no monotonic clock has covered the window. One reading of the wall
 * clock must not decide that: a clock that is far ahead would expire everything, for good.
 *
 * Invariant: the time is no later than a stamp that the volume got before this process started, plus the
 * monotonic time since the process saw that stamp. So time in which nothing was stamped and no process
 * watched does not count, and a wrong clock must stamp the volume and survive a restart to be believed.
 */
import type { Now } from '../../../../src/env/env.ts';

const MICROS_PER_MS = 1_000;

export class WindowClock {
  readonly #stampMicros: number;
  readonly #seenAtMs: number;

  /**
   * `stampAt`: the volume's newest stamp up to a time, among those it had at `since`; null if it has none.
   * The monotonic clock counts from the start of the process.
   */
  static async of(since: Now, stampAt: (micros: number) => Promise<number | null>): Promise<WindowClock> {
    const startedMicros = Math.floor(since.wallMicros - since.monotonicMs * MICROS_PER_MS);
    return new WindowClock((await stampAt(startedMicros)) ?? Number.NEGATIVE_INFINITY, since.monotonicMs);
  }

  private constructor(stampMicros: number, seenAtMs: number) {
    this.#stampMicros = stampMicros;
    this.#seenAtMs = seenAtMs;
  }

  /** Commits stamped before this time are outside the window; 0 if none is known to be. */
  windowStartMicros({ monotonicMs, wallMicros }: Now, windowMs: number): number {
    const provenMicros = this.#stampMicros + (monotonicMs - this.#seenAtMs) * MICROS_PER_MS;
    return Math.max(0, Math.floor(Math.min(wallMicros, provenMicros) - windowMs * MICROS_PER_MS));
  }
}
