/** At ten sweeps a second, a pass over 100,000 entries takes under six minutes. */
const ENTRIES_PER_SWEEP = 32;

/** A map whose outdated entries are found a few at a time, so that a tick costs the same at any size. */
export class SweptMap<Key, Value> extends Map<Key, Value> {
  #cursor: Iterator<[Key, Value]> | null = null;

  /** Visits the next few entries, and deletes the outdated ones. */
  sweep(isOutdated: (value: Value) => boolean): void {
    this.#cursor ??= this.entries();
    for (let count = 0; count < ENTRIES_PER_SWEEP && this.#cursor !== null; count += 1) {
      const next = this.#cursor.next();
      if (next.done === true) this.#cursor = null;
      else if (isOutdated(next.value[1])) this.delete(next.value[0]);
    }
  }
}
