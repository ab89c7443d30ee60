/**
 * The main thread's instance of SQLite, and the budget of the attempt that is running in it. The budget answers all of
 * SQLite's callbacks, and each of them can end the attempt.
 */
import { performance } from 'node:perf_hooks';
import type { SqliteModule } from '../wasm/sqlite-module.ts';
import { InputSource } from '../worker/replay/statement-inputs.ts';
import { type CoreCallbacks, LibraryBindings } from '../worker/handle/library-bindings.ts';
import type { SqlHandle } from '../worker/handle/sql-handle.ts';
import { HeapLimit } from '../worker/sqlite/private-structs.ts';
import { SqliteLibrary } from '../worker/sqlite/sqlite-library.ts';
import { MemoryFile } from '../worker/vfs/memory-file.ts';
import { MAX_PASS_MS } from './limits.ts';
import { ProgramCheck } from './program-check.ts';

const DENY = 1;

export class MainSqlite implements CoreCallbacks {
  readonly lib: SqliteLibrary;
  readonly bindings: LibraryBindings;
  readonly inputs: InputSource;
  readonly programs = new ProgramCheck();
  /** The handle that is running, or null while it opens. */
  handle: SqlHandle | null = null;
  /** Why the attempt must not succeed. SQLite ignores some failures, such as those of reading its statistics. */
  failure: 'large' | 'miss' | null = null;
  /** An exception in a callback, after which nothing in this instance can be trusted. */
  bug: { readonly error: unknown } | null = null;
  /** The time that the latest attempt has taken. */
  spentMs = 0;
  textBytes = 0;
  readonly #heap: HeapLimit;
  #budgetMs = Number.POSITIVE_INFINITY;
  #lookedAtMs = 0;

  static async load(module: SqliteModule): Promise<MainSqlite> {
    return new MainSqlite(await SqliteLibrary.load(module));
  }

  private constructor(lib: SqliteLibrary) {
    this.lib = lib;
    this.inputs = InputSource.of(lib);
    this.bindings = LibraryBindings.of(lib, this);
    this.#heap = new HeapLimit(lib);
  }

  begin(budgetMs: number, nowMs: number): void {
    this.failure = null;
    this.spentMs = 0;
    this.#budgetMs = budgetMs;
    this.#lookedAtMs = nowMs;
  }

  /** Lets SQLite's heap grow by this much from now on. */
  allowGrowth(bytes: number): void {
    this.#heap.set(this.lib.usedBytes + bytes);
  }

  /** Lifts the budget, so that nothing can interrupt a rollback. */
  end(): void {
    this.#budgetMs = Number.POSITIVE_INFINITY;
    this.#heap.set(0);
  }

  /** Looks at the clock. A longer gap than any statement can cause is V8's, or the time of another process. */
  look(): number {
    const nowMs = performance.now();
    this.spentMs += Math.min(nowMs - this.#lookedAtMs, MAX_PASS_MS);
    this.#lookedAtMs = nowMs;
    return nowMs;
  }

  isLate(): boolean {
    this.look();
    if (this.spentMs <= this.#budgetMs) return false;
    this.failure ??= 'large';
    return true;
  }

  onProgress(): number {
    return this.isLate() ? 1 : 0;
  }

  onAuthorize(_handle: number, ...request: Parameters<SqlHandle['onAuthorize']>): number {
    try {
      return this.isLate() ? DENY : (this.handle?.onAuthorize(...request) ?? 0);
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
}
