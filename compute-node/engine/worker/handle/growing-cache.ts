/**
 * Enlarges SQLite's own cache for a transaction that changes the same pages again and again, as one does that maintains
 * an index with random keys. With the usual cache, each of its rows would write a page to the overlay and read another
 * one back.
 */
import { hasMemoryFor } from '../../../../src/adapters/process-memory.ts';
import { KIB } from '../../../../src/base/limits.ts';
import { SqlFailure } from '../../api.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import type { VolumeFile } from '../vfs/volume-file.ts';
import type { Authorizer } from './authorizer.ts';
import { SQLITE_CACHE_KIB } from './open-connection.ts';

/** The cache doubles whenever the transaction has written this many pages again. */
const REWRITES_PER_STEP = 1_024;
/** One cache takes at most this share of the process's memory for SQL statements. */
const BUDGET_SHARE = 1 / 16;
/** Further statements give up SQLite's cache while they wait for a client or a reader thread, as it is most of their memory. */
export const MAX_WAITING_CACHES = 4;

/** The part of the handle (sql-handle.ts) that the cache uses. */
interface OwningHandle {
  readonly library: SqliteLibrary;
  readonly database: Pointer;
  readonly file: VolumeFile;
  readonly isAutocommit: boolean;
  queryRows(sql: string): unknown;
}

export class GrowingCache {
  readonly #handle: OwningHandle;
  readonly #authorizer: Authorizer;
  readonly #maxBytes: number;
  #sizeKib = SQLITE_CACHE_KIB.writer;

  constructor(handle: OwningHandle, authorizer: Authorizer, maxBytes: number) {
    this.#handle = handle;
    this.#authorizer = authorizer;
    this.#maxBytes = maxBytes;
  }

  get isGrown(): boolean {
    return this.#sizeKib > SQLITE_CACHE_KIB.writer;
  }

  /** Call it between two instructions of a statement that changes rows, where a SQL function could run one too. */
  growIfNeeded(): void {
    const { file, library: lib } = this.#handle;
    if (file.rewrites < REWRITES_PER_STEP) return;
    file.rewrites = 0;
    const sizeKib = 2 * this.#sizeKib;
    const maxBytes = Math.min(
      this.#maxBytes,
      BUDGET_SHARE * (lib.share?.limitBytes ?? Number.POSITIVE_INFINITY),
    );
    if (sizeKib * KIB > maxBytes || lib.share?.isScarce === true || !hasMemoryFor(sizeKib * KIB)) return;
    this.#sizeKib = sizeKib;
    this.#runBesideStatement(pragmaFor(sizeKib));
  }

  /** Frees the unchanged pages that no statement is using. Call it between two rows or two statements. */
  empty(): void {
    this.#runBesideStatement('PRAGMA shrink_memory');
  }

  /** The handle's own methods would forget why the running statement has failed. A failure here changes nothing. */
  #runBesideStatement(pragma: string): void {
    const { library: lib, database } = this.#handle;
    this.#authorizer.bypass(() => lib.withString(pragma, (at) => lib.c.sqlite3_exec(database, at, 0, 0, 0)));
  }

  /** Frees the additional memory unless the transaction is still open. Call it between statements. */
  shrink(): void {
    if (!this.isGrown || !this.#handle.isAutocommit) return;
    try {
      this.#authorizer.bypass(() => this.#handle.queryRows(pragmaFor(SQLITE_CACHE_KIB.writer)));
      this.#sizeKib = SQLITE_CACHE_KIB.writer;
    } catch (error) {
      // The client's statements are over. The next call tries again, or the handle is closed.
      if (!(error instanceof SqlFailure)) throw error;
    }
  }
}

function pragmaFor(sizeKib: number): string {
  return `PRAGMA main.cache_size=-${sizeKib}`;
}
