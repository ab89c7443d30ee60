/**
 * Tracks the k-th smallest of the upper bounds that a search has seen. At least k rows are that near, so a
 * row whose lower bound is greater cannot be in the result.
 */

/** For a larger k, the search reads every row instead of keeping this many bounds. */
const MAX_BOUNDS = 65_536;

export class Cutoff {
  readonly #k: number;
  #bounds: number[] = [];
  #value = Number.POSITIVE_INFINITY;

  constructor(k: number) {
    this.#k = k;
  }

  /** Adds a bound and returns a cutoff, which may lag behind so that sorting stays rare. */
  add(upper: number): number {
    if (this.#k > MAX_BOUNDS || !(upper < this.#value)) return this.#value;
    this.#bounds.push(upper);
    return this.#bounds.length >= 2 * this.#k ? this.exact() : this.#value;
  }

  exact(): number {
    if (this.#bounds.length < this.#k) return this.#value;
    if (this.#bounds.length > this.#k || this.#value === Number.POSITIVE_INFINITY) {
      this.#bounds = this.#bounds.sort((a, b) => a - b).slice(0, this.#k);
      this.#value = this.#bounds.at(-1) ?? this.#value;
    }
    return this.#value;
  }
}
