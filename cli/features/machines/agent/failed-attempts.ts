/** Limits how often strangers may present a bad invitation. A secret cannot be guessed, so this only bounds work and logs. */

const WINDOW_MS = 60_000;
const MAX_FAILURES = 10;
/** Past this many addresses in one window, all further ones share a count. */
const MAX_ADDRESSES = 1_000;

export class FailedAttempts {
  readonly #counts = new Map<string, number>();
  #windowStartMs = Number.NEGATIVE_INFINITY;

  isBlocked(address: string, nowMs: number): boolean {
    if (nowMs - this.#windowStartMs >= WINDOW_MS) {
      this.#counts.clear();
      this.#windowStartMs = nowMs;
    }
    return (this.#counts.get(this.#keyOf(address)) ?? 0) >= MAX_FAILURES;
  }

  note(address: string): void {
    const key = this.#keyOf(address);
    this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1);
  }

  #keyOf(address: string): string {
    return this.#counts.has(address) || this.#counts.size < MAX_ADDRESSES ? address : '';
  }
}
