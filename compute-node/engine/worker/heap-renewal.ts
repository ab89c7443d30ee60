/**
 * Returns a SQL thread's memory to the budget (memory-budget.ts). A WebAssembly heap cannot shrink, so one that
 * is large and mostly free is replaced by a new instance of SQLite, between transactions.
 */
import { collectGarbage } from '../../../src/adapters/garbage.ts';
import { type MemoryShare, UNCOUNTED_BYTES } from '../wasm/memory-budget.ts';
import type { SqliteModule } from '../wasm/sqlite-module.ts';
import type { EngineCore } from './core.ts';
import { failThread } from './fail-thread.ts';
import { SqliteLibrary } from './sqlite/sqlite-library.ts';

/** The interval between attempts to replace a wasteful heap. */
const RETRY_MS = 50;
/** Unless memory is scarce, a large heap is kept this long, because the next statement may need it. */
const KEEP_MS = 10_000;

export class HeapRenewal {
  readonly #module: SqliteModule;
  readonly #share: MemoryShare;
  #library: SqliteLibrary;
  #replacement: SqliteLibrary | null = null;
  /** The current core, or null while the thread is between volumes. */
  #core: EngineCore | null = null;
  #isWatching = false;

  constructor(module: SqliteModule, share: MemoryShare, library: SqliteLibrary) {
    this.#module = module;
    this.#share = share;
    this.#library = library;
  }

  get library(): SqliteLibrary {
    return this.#library;
  }

  /**
   * Starts to watch the heap if it is wasteful. Call it when `core` goes idle, or with null once it retires.
   */
  consider(core: EngineCore | null): void {
    this.#core = core;
    if (this.#isWatching || !this.#isWasteful()) return;
    this.#isWatching = true;
    this.#watch().catch(failThread);
  }

  async #watch(): Promise<void> {
    const dueMs = performance.now() + KEEP_MS;
    while (this.#isWasteful()) {
      if (this.#share.isScarce || performance.now() >= dueMs) await this.#tryToReplace();
      await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    }
    this.#isWatching = false;
  }

  async #tryToReplace(): Promise<void> {
    this.#replacement ??= await SqliteLibrary.load(this.#module, this.#share);
    if (this.#core?.replaceLibrary(this.#replacement) === false) return;
    this.#library = this.#replacement;
    this.#replacement = null;
    await collectGarbage();
    this.#share.heapReplaced(this.#library.heap.length);
  }

  #isWasteful(): boolean {
    const { length } = this.#library.heap;
    return length > UNCOUNTED_BYTES && this.#library.usedBytes < length / 4;
  }
}
