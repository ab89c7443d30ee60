/**
 * Replaces `last_insert_rowid()` and `changes()`, so that a view, a default or a trigger cannot store 0 for a write that
 * its client has made on an earlier connection.
 */
import type { SqlFailure } from '../../api.ts';
import type { Changes } from '../../client-memory.ts';
import { CODE_ERROR, failure } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** A connection starts with these values instead of 0, which a write can set. The rowid is arbitrary. */
export const NO_ROWID = -0x5d1a_7e3c_9b42_f681n;
export const NO_CHANGES: Changes = { last: -1n, total: 0n };

const FUNCTIONS = [
  { name: 'last_insert_rowid', read: 'sqlite3_last_insert_rowid', unset: NO_ROWID, setBy: 'insert' },
  { name: 'changes', read: 'sqlite3_changes64', unset: NO_CHANGES.last, setBy: 'write' },
] as const;
type Replaced = (typeof FUNCTIONS)[number];

/** Returns true if the running statement fails with this failure, and false if it may read 0. */
type Refusal = (name: string, failed: SqlFailure) => boolean;

/** SQLITE_UTF8 and SQLITE_INNOCUOUS, so that a schema can use the functions. */
const FLAGS = 0x1 | 0x20_0000;

const instances = new WeakMap<SqliteLibrary, LastWrite>();

export class LastWrite {
  readonly #lib: SqliteLibrary;
  readonly #calls: ReadonlyMap<string, Pointer>;
  readonly #destroy: Pointer;
  readonly #refusals = new Map<Pointer, Refusal>();

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#calls = new Map(FUNCTIONS.map((replaced) => [replaced.name, this.#callbackFor(replaced)]));
    this.#destroy = lib.callback('v(p)', (database: Pointer) => Number(this.#refusals.delete(database)));
  }

  static of(lib: SqliteLibrary): LastWrite {
    return instances.getOrInsertComputed(lib, () => new LastWrite(lib));
  }

  /** Returns false if memory has run out. `refuses` decides about each call while its value is not set. */
  addTo(database: Pointer, refuses: Refusal): boolean {
    const lib = this.#lib;
    this.#refusals.set(database, refuses);
    return this.#calls.entries().every(([name, call]) => {
      const define = (text: Pointer): number =>
        lib.c.sqlite3_create_function_v2(database, text, 0, FLAGS, database, call, 0, 0, this.#destroy);
      return lib.withString(name, define) === 0;
    });
  }

  #callbackFor({ name, read, unset, setBy }: Replaced): Pointer {
    const { c } = this.#lib;
    const failed = failure(
      'BAD_REQUEST',
      `a view, a default, a trigger or RETURNING reads ${name}(), which no ${setBy} on this connection has set`,
      { nextStep: `Send the ${setBy} and this statement in one batch() or transaction.` },
    );
    return this.#lib.callback('v(pip)', (context: Pointer) => {
      const database = c.sqlite3_user_data(context);
      const value = c[read](database);
      if (value !== unset) c.sqlite3_result_int64(context, value);
      else if (this.#refusals.get(database)?.(name, failed) === true)
        c.sqlite3_result_error_code(context, CODE_ERROR);
      else c.sqlite3_result_int64(context, 0n);
      return 0;
    });
  }
}
