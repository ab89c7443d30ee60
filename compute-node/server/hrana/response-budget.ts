/**
 * Limits the process's total bytes of buffered results that clients have not received yet.
 */

/** Smaller results are not counted, because the accounting would cost more than they do. */
const COUNTED_FROM_BYTES = 64 * 1024;

export class ResponseBudget {
  readonly limitBytes: number;
  #usedBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  account(): ResponseAccount {
    return new ResponseAccount(this);
  }

  /** Adds `bytes`, or returns false if they exceed the limit. Only `ResponseAccount` calls it. */
  charge(bytes: number): boolean {
    if (bytes > 0 && this.#usedBytes + bytes > this.limitBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }
}

/** One response's share. */
export class ResponseAccount {
  readonly #budget: ResponseBudget;
  #chargedBytes = 0;
  /** The size of the completed results. */
  #keptBytes = 0;

  constructor(budget: ResponseBudget) {
    this.#budget = budget;
  }

  /** Reports the new size of the current result. Returns false if the budget is exhausted. */
  grow(resultBytes: number): boolean {
    const bytes = this.#keptBytes + resultBytes;
    if (bytes < COUNTED_FROM_BYTES) return true;
    // Charge in increments, so that the shared budget is updated rarely.
    if (bytes <= this.#chargedBytes) return true;
    const target = bytes + COUNTED_FROM_BYTES;
    if (!this.#budget.charge(target - this.#chargedBytes)) return false;
    this.#chargedBytes = target;
    return true;
  }

  /** Records a completed result. The response continues with the next one. */
  keep(resultBytes: number): void {
    this.#keptBytes += resultBytes;
  }

  get isCharged(): boolean {
    return this.#chargedBytes > 0;
  }

  release(): void {
    this.#budget.charge(-this.#chargedBytes);
    this.#chargedBytes = 0;
  }
}
