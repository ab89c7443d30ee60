/**
 * Returns a SQL thread's memory to the budget (memory-budget.ts). A WebAssembly heap cannot shrink, so one that
 * is large and mostly free is replaced by a new instance of SQLite, between transactions.
 */
import { collectGarbage } from '../../../../src/adapters/garbage.ts';
import { hasMemoryFor } from '../../../../src/adapters/process-memory.ts';
import { MIB } from '../../../../src/base/limits.ts';
import { type MemoryShare, UNCOUNTED_BYTES } from '../../wasm/memory-budget.ts';
import type { SqliteModule } from '../../wasm/sqlite-module.ts';
import { failThread } from './fail-thread.ts';
import { SqliteLibrary } from '../sqlite/sqlite-library.ts';

/** The interval between attempts to replace a wasteful heap. */
const RETRY_MS = 50;
/** Unless memory is scarce, a large heap is kept this long, because the next statement may need it. */
const KEEP_MS = 10_000;
/** The connections of resting volumes may fill this share of the budget in one thread. */
const RESTING_SHARE = 1 / 4;
/** While the heap may be unable to grow, they leave this much of it free: the stack, and room for ordinary statements. */
const RESERVE_BYTES = 16 * MIB;

interface HeapUser {
  /** Returns false, and changes nothing, if the current instance is still needed. */
  replaceLibrary(lib: SqliteLibrary): boolean;
  /** A shared thread would always need its instance, so it gets no further transactions while it is draining. */
  setDraining(isDraining: boolean): void;
}

export class HeapRenewal {
  readonly #module: SqliteModule;
  readonly #share: MemoryShare;
  #library: SqliteLibrary;
  #replacement: SqliteLibrary | null = null;
  #scarcity = { isScarce: false, atMs: Number.NEGATIVE_INFINITY };
  #isWatching = false;

  constructor(module: SqliteModule, share: MemoryShare, library: SqliteLibrary) {
    this.#module = module;
    this.#share = share;
    this.#library = library;
  }

  get library(): SqliteLibrary {
    return this.#library;
  }

  /** True if resting volumes should close their connections, so that the next statement finds memory. */
  get isCrowded(): boolean {
    const { usedBytes, heap } = this.#library;
    if (usedBytes > UNCOUNTED_BYTES - RESERVE_BYTES + this.#share.limitBytes * RESTING_SHARE) return true;
    if (usedBytes + RESERVE_BYTES <= Math.max(heap.length, UNCOUNTED_BYTES)) return false;
    // The check costs more than a small statement.
    const atMs = performance.now();
    if (atMs - this.#scarcity.atMs >= RETRY_MS)
      this.#scarcity = { isScarce: this.#share.isScarce || !hasMemoryFor(RESERVE_BYTES), atMs };
    return this.#scarcity.isScarce;
  }

  /** Starts to watch the heap if it is wasteful. Call it when the thread goes idle. */
  consider(user: HeapUser): void {
    if (this.#isWatching || !this.#isWasteful()) return;
    this.#isWatching = true;
    this.#watch(user).catch(failThread);
  }

  async #watch(user: HeapUser): Promise<void> {
    const dueMs = performance.now() + KEEP_MS;
    while (this.#isWasteful()) {
      if (this.#share.isScarce || performance.now() >= dueMs) await this.#tryToReplace(user);
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    user.setDraining(false);
    this.#isWatching = false;
  }

  async #tryToReplace(user: HeapUser): Promise<void> {
    this.#replacement ??= await SqliteLibrary.load(this.#module, this.#share);
    user.setDraining(true);
    if (!user.replaceLibrary(this.#replacement)) return;
    this.#library = this.#replacement;
    this.#replacement = null;
    await collectGarbage();
    this.#share.heapReplaced(this.#library.heap.length);
  }

  #isWasteful(): boolean {
    const { length } = this.#library.heap;
    return length > UNCOUNTED_BYTES && this.#library.usedBytes - this.#library.surplusBytes < length / 4;
  }
}
