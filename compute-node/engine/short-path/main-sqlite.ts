/**
 * The main thread's instance of SQLite, and the budget of the attempt that is running in it. The budget answers all of
 * SQLite's callbacks, and each of them can end the attempt.
 */
import { performance } from 'node:perf_hooks';
import type { SqliteModule } from '../wasm/sqlite-module.ts';
import { InputSource } from '../worker/concurrent/statement-inputs.ts';
import { type CoreCallbacks, LibraryBindings } from '../worker/handle/library-bindings.ts';
import type { SqlHandle } from '../worker/handle/sql-handle.ts';
import { HeapLimit } from '../worker/sqlite/private-structs.ts';
import { type Pointer, SqliteLibrary } from '../worker/sqlite/sqlite-library.ts';
import { MemoryFile } from '../worker/vfs/memory-file.ts';
import { ATTEMPT, PROGRESS_INSTRUCTIONS } from './limits.ts';
import { ProgramCheck } from './program-check.ts';

const DENY = 1;

export class MainSqlite implements CoreCallbacks {
  readonly lib: SqliteLibrary;
  readonly bindings: LibraryBindings;
  readonly programs = new ProgramCheck();
  /** The handle that is running, or null while it opens. */
  handle: SqlHandle | null = null;
  /** Why the attempt must not succeed. SQLite ignores some failures, such as those of reading its statistics. */
  failure: 'large' | 'miss' | null = null;
  /** An exception in a callback, after which nothing in this instance can be trusted. */
  bug: { readonly error: unknown } | null = null;
  readonly #heap: HeapLimit;
  #deadlineMs = Number.POSITIVE_INFINITY;
  #instructionsLeft = Number.POSITIVE_INFINITY;
  #pagesLeft = Number.POSITIVE_INFINITY;

  static async load(module: SqliteModule): Promise<MainSqlite> {
    return new MainSqlite(await SqliteLibrary.load(module));
  }

  private constructor(lib: SqliteLibrary) {
    this.lib = lib;
    InputSource.of(lib);
    this.bindings = LibraryBindings.of(lib, this);
    this.#heap = new HeapLimit(lib);
  }

  begin(deadlineMs: number): void {
    this.failure = null;
    this.#deadlineMs = deadlineMs;
    this.#instructionsLeft = ATTEMPT.instructions;
    this.#pagesLeft = ATTEMPT.pagesRead;
  }

  /** Lets SQLite's heap grow by this much from now on. */
  allowGrowth(bytes: number): void {
    this.#heap.set(this.lib.usedBytes + bytes);
  }

  /** Lifts the budget, so that nothing can interrupt a rollback. */
  end(): void {
    this.#deadlineMs = Number.POSITIVE_INFINITY;
    this.#instructionsLeft = Number.POSITIVE_INFINITY;
    this.#pagesLeft = Number.POSITIVE_INFINITY;
    this.#heap.set(0);
  }

  isLate(): boolean {
    return performance.now() > this.#deadlineMs && this.#exceed();
  }

  /** Counts a page read. Returns false if the budget has none left. */
  takePage(): boolean {
    this.#pagesLeft -= 1;
    return !(this.#pagesLeft < 0 && this.#exceed()) && !this.isLate();
  }

  onProgress(): number {
    this.#instructionsLeft -= PROGRESS_INSTRUCTIONS;
    return (this.#instructionsLeft < 0 && this.#exceed()) || this.isLate() ? 1 : 0;
  }

  onAuthorize(_handle: number, action: number, first: Pointer, second: Pointer, schema: Pointer): number {
    try {
      return this.isLate() ? DENY : (this.handle?.onAuthorize(action, first, second, schema) ?? 0);
    } catch (error) {
      this.onBug(error);
      return DENY;
    }
  }

  onBug(error: unknown): void {
    this.bug ??= { error };
  }

  openTemp(): MemoryFile {
    return new MemoryFile();
  }

  #exceed(): true {
    this.failure ??= 'large';
    return true;
  }
}
