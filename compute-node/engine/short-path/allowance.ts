/** A token bucket of the main thread's time. It may be overdrawn, and is then spent until the debt is paid. */
export class Allowance {
  readonly #maxMs: number;
  #leftMs: number;
  #atMs = 0;

  constructor(maxMs: number) {
    this.#maxMs = maxMs;
    this.#leftMs = maxMs;
  }

  /** `share` is the part of the time since the previous call that the allowance gains. */
  isSpent(nowMs: number, share: number): boolean {
    this.add((nowMs - this.#atMs) * share);
    this.#atMs = nowMs;
    return this.#leftMs <= 0;
  }

  add(ms: number): void {
    this.#leftMs = Math.min(this.#maxMs, this.#leftMs + ms);
  }
}
