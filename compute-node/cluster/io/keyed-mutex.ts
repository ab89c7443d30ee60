/** A keyed mutex: tasks with the same key run one at a time, in the order of their submission. */
export class KeyedMutex {
  readonly #last = new Map<string, Promise<unknown>>();

  /** Runs `work` after all earlier tasks for `key` have finished, whether they succeeded or failed. */
  async take<Result>(key: string, work: () => Promise<Result>): Promise<Result> {
    const before = this.#last.get(key);
    const mine = before === undefined ? work() : before.catch(() => undefined).then(work);
    this.#last.set(key, mine);
    try {
      return await mine;
    } finally {
      if (this.#last.get(key) === mine) this.#last.delete(key);
    }
  }

  /** Resolves when all tasks submitted so far have finished. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#last.values());
  }
}
