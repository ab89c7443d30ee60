/**
 * The clock that expires history when no monotonic clock has covered the whole window. The cluster's time
 * alone must not decide this. All nodes may share one clock, and one that is far ahead would irreversibly expire everything.
 *
 * Invariant: the time is no later than a timestamp that the volume got before this process started, plus the
 * monotonic time since the process saw that timestamp. So time without commits and without a watching process
 * does not count, and a wrong clock is trusted only if it stamps the volume and survives a restart.
 */
import type { Now } from '../../../../src/env/env.ts';

const MICROS_PER_MS = 1_000;

export class WindowClock {
  readonly #stampMicros: number;
  readonly #seenAtMs: number;

  /**
   * `stampAt` returns the volume's newest timestamp up to a time, among those that existed at `since`, or
   * null if there is none. The monotonic clock counts from the start of the process.
   */
  static async of(since: Now, stampAt: (micros: number) => Promise<number | null>): Promise<WindowClock> {
    const startedMicros = Math.floor(since.wallMicros - since.monotonicMs * MICROS_PER_MS);
    return new WindowClock((await stampAt(startedMicros)) ?? Number.NEGATIVE_INFINITY, since.monotonicMs);
  }

  private constructor(stampMicros: number, seenAtMs: number) {
    this.#stampMicros = stampMicros;
    this.#seenAtMs = seenAtMs;
  }

  /** Returns the time before which commits are outside the window, or 0 if none is known to be outside. */
  windowStartMicros({ monotonicMs, wallMicros }: Now, windowMs: number): number {
    const provenMicros = this.#stampMicros + (monotonicMs - this.#seenAtMs) * MICROS_PER_MS;
    return Math.max(0, Math.floor(Math.min(wallMicros, provenMicros) - windowMs * MICROS_PER_MS));
  }
}
