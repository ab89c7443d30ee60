/** Shares SQLite's pre-update hook, of which a connection has only one, among several listeners. */
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

export const OPERATION = { delete: 9, insert: 18, update: 23 } as const;

/** Called before a row changes. The rowids are meaningless in a WITHOUT ROWID table. */
export type RowListener = (
  operation: number,
  schema: Pointer,
  table: Pointer,
  oldRowid: bigint,
  newRowid: bigint,
) => void;

const hooks = new WeakMap<SqliteLibrary, PreupdateHook>();

export class PreupdateHook {
  /** Room for the pointer that `sqlite3_preupdate_old` and `sqlite3_preupdate_new` return. */
  readonly out: Pointer;
  readonly #lib: SqliteLibrary;
  readonly #callback: Pointer;
  readonly #listeners = new Map<Pointer, Set<RowListener>>();

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.out = lib.allocate(4);
    this.#callback = lib.callback(
      'v(ppippjj)',
      (_data: Pointer, db: Pointer, ...change: Parameters<RowListener>) => {
        for (const listener of this.#listeners.get(db) ?? []) listener(...change);
        return 0;
      },
    );
  }

  static of(lib: SqliteLibrary): PreupdateHook {
    return hooks.getOrInsertComputed(lib, () => new PreupdateHook(lib));
  }

  /** Returns the function that removes the listener. Call that before the connection is closed. */
  listen(db: Pointer, listener: RowListener): () => void {
    const listeners = this.#listeners.get(db) ?? new Set();
    this.#listeners.set(db, listeners.add(listener));
    this.#lib.c.sqlite3_preupdate_hook(db, this.#callback, 0);
    return () => {
      listeners.delete(listener);
      if (listeners.size > 0) return;
      this.#listeners.delete(db);
      this.#lib.c.sqlite3_preupdate_hook(db, 0, 0);
    };
  }
}
