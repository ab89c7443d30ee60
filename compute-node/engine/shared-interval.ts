/** One timer for many listeners, so that the process wakes once per interval. It does not keep the process alive. */
export class SharedInterval {
  readonly #intervalMs: number;
  readonly #listeners = new Set<() => void>();
  #timer: NodeJS.Timeout | undefined;

  constructor(intervalMs: number) {
    this.#intervalMs = intervalMs;
  }

  /** Returns a function that removes the listener. */
  add(listener: () => void): () => void {
    if (this.#listeners.size === 0)
      this.#timer = setInterval(() => this.#callAll(), this.#intervalMs).unref();
    this.#listeners.add(listener);
    return () => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) clearInterval(this.#timer);
    };
  }

  #callAll(): void {
    for (const listener of this.#listeners) listener();
  }
}
