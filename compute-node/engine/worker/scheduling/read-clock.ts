/**
 * Measures how long a read has occupied its thread, counting only time that offloading would have saved. The
 * first page waits are excluded: they take as long in any thread, and starting a thread takes longer. A read
 * replica has such waits after each write by the primary, which invalidates its cached pages.
 */

/** Page waits beyond this total do count, so that other clients do not wait behind a scan of storage. */
const MAX_UNCOUNTED_MS = 50;

export interface ReadClockEnvironment {
  nowMs(): number;
  /** Returns the total time that this thread has been blocked waiting for pages. */
  pageWaitsMs(): number;
}

export class ReadClock {
  readonly #env: ReadClockEnvironment;
  #startMs: number;
  #waitsBeforeMs: number;

  constructor(env: ReadClockEnvironment) {
    this.#env = env;
    this.#startMs = env.nowMs();
    this.#waitsBeforeMs = env.pageWaitsMs();
  }

  get startMs(): number {
    return this.#startMs;
  }

  get ms(): number {
    const waitsMs = this.#env.pageWaitsMs() - this.#waitsBeforeMs;
    return this.#env.nowMs() - this.#startMs - Math.min(waitsMs, MAX_UNCOUNTED_MS);
  }

  /** Excludes the time since `others` was started, during which other batches ran. */
  exclude(others: ReadClock): void {
    this.#startMs += this.#env.nowMs() - others.#startMs;
    this.#waitsBeforeMs += this.#env.pageWaitsMs() - others.#waitsBeforeMs;
  }
}
