/** The locks on the parts of a page cache, which the threads of a volume share. */

const UNLOCKED = 0;
const LOCKED = 1;
/** Locked, and another thread may be sleeping on the lock. */
const CONTENDED = 2;
/** How often a thread polls a held lock before it sleeps. A lock is held for less than a microsecond. */
const SPINS = 200;
/** The main thread gives up on a lock after this long, because its holder may have died. */
const MAIN_THREAD_WAIT_MS = 20;

export class PartLocks {
  readonly #cells: Int32Array;

  /** `cells` has one cell for each part. */
  constructor(cells: Int32Array) {
    this.#cells = cells;
  }

  get parts(): number {
    return this.#cells.length;
  }

  lock(part: number): void {
    if (Atomics.compareExchange(this.#cells, part, UNLOCKED, LOCKED) !== UNLOCKED)
      this.#await(part, Number.POSITIVE_INFINITY);
  }

  /** Takes the lock, or returns false if a few polls do not find it free. It never sleeps. */
  tryLock(part: number): boolean {
    for (let i = 0; i < SPINS; i += 1) {
      if (Atomics.load(this.#cells, part) !== UNLOCKED) continue;
      if (Atomics.compareExchange(this.#cells, part, UNLOCKED, LOCKED) === UNLOCKED) return true;
    }
    return false;
  }

  unlock(part: number): void {
    if (Atomics.exchange(this.#cells, part, UNLOCKED) === CONTENDED) Atomics.notify(this.#cells, part, 1);
  }

  /** Runs `work` under the lock. Returns false, without running it, if the lock is held for too long. */
  tryLocked(part: number, work: () => void): boolean {
    if (!this.#await(part, MAIN_THREAD_WAIT_MS)) return false;
    work();
    this.unlock(part);
    return true;
  }

  isHeld(part: number): boolean {
    return Atomics.load(this.#cells, part) !== UNLOCKED;
  }

  /** Takes the lock, or returns false if it is not released within `timeoutMs`. */
  #await(part: number, timeoutMs: number): boolean {
    if (this.tryLock(part)) return true;
    while (Atomics.exchange(this.#cells, part, CONTENDED) !== UNLOCKED) {
      if (Atomics.wait(this.#cells, part, CONTENDED, timeoutMs) === 'timed-out') return false;
    }
    return true;
  }
}
