/**
 * The volume's writer lock, a mutex with a FIFO queue. SQLite's own file locks never block, so connections
 * wait here instead.
 */

export class WriterLock<Owner> {
  readonly #queue: Owner[] = [];
  readonly #granted: (owner: Owner) => void;
  #owner: Owner | null = null;
  #sinceMs = 0;
  #isWanted = false;

  /** `granted` is called when a queued owner receives the lock. */
  constructor(granted: (owner: Owner) => void) {
    this.#granted = granted;
  }

  get owner(): Owner | null {
    return this.#owner;
  }

  get sinceMs(): number {
    return this.#sinceMs;
  }

  /** True if another owner has requested the lock during this hold, even one that gave up to retry later. */
  get isWanted(): boolean {
    return this.#isWanted;
  }

  /** The number of owners in the queue. */
  get inLine(): number {
    return this.#queue.length;
  }

  /** Returns true if `owner` has the lock. Otherwise queues it, and calls `granted` later. */
  acquire(owner: Owner, nowMs: number): boolean {
    if (this.#owner === owner) return true;
    if (this.#owner === null) {
      this.#owner = owner;
      this.#sinceMs = nowMs;
      return true;
    }
    this.#isWanted = true;
    if (!this.#queue.includes(owner)) this.#queue.push(owner);
    return false;
  }

  /** Passes the lock to the next in the queue, or removes `owner` from the queue. Otherwise does nothing. */
  release(owner: Owner, nowMs: number): void {
    if (this.#owner !== owner) {
      const at = this.#queue.indexOf(owner);
      if (at >= 0) this.#queue.splice(at, 1);
      return;
    }
    this.#owner = this.#queue.shift() ?? null;
    this.#isWanted = this.#queue.length > 0;
    this.#sinceMs = nowMs;
    if (this.#owner !== null) this.#granted(this.#owner);
  }
}
