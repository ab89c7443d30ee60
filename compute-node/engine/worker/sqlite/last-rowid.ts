/**
 * Replaces `last_insert_rowid()`, so that a view, a default or a trigger cannot store 0 for the row of an insert that its
 * client has made on an earlier connection.
 */
import { CODE_ERROR, failure } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** A connection starts with this arbitrary value instead of 0, which can be a rowid. */
export const NO_ROWID = -0x5d1a_7e3c_9b42_f681n;
export const UNSET_ROWID = failure(
  'BAD_REQUEST',
  'a view, a default or a trigger reads last_insert_rowid(), which no insert on this connection has set',
  { nextStep: 'Send the insert and this statement in one batch() or transaction.' },
);

/** SQLITE_UTF8 and SQLITE_INNOCUOUS, so that a schema can use the function. */
const FLAGS = 0x1 | 0x20_0000;

const instances = new WeakMap<SqliteLibrary, LastRowid>();

export class LastRowid {
  readonly #lib: SqliteLibrary;
  readonly #call: Pointer;
  readonly #destroy: Pointer;
  readonly #refusals = new Map<Pointer, () => boolean>();

  private constructor(lib: SqliteLibrary) {
    const { c } = lib;
    this.#lib = lib;
    this.#call = lib.callback('v(pip)', (context: Pointer) => {
      const database = c.sqlite3_user_data(context);
      const rowid = c.sqlite3_last_insert_rowid(database);
      if (rowid !== NO_ROWID) c.sqlite3_result_int64(context, rowid);
      else if (this.#refusals.get(database)?.() === true) c.sqlite3_result_error_code(context, CODE_ERROR);
      else c.sqlite3_result_int64(context, 0n);
      return 0;
    });
    this.#destroy = lib.callback('v(p)', (database: Pointer) => Number(this.#refusals.delete(database)));
  }

  static of(lib: SqliteLibrary): LastRowid {
    return instances.getOrInsertComputed(lib, () => new LastRowid(lib));
  }

  /** Returns false if memory has run out. While no rowid is set, a call fails if `refuses` says so, and else returns 0. */
  addTo(database: Pointer, refuses: () => boolean): boolean {
    const lib = this.#lib;
    this.#refusals.set(database, refuses);
    const define = (name: Pointer): number =>
      lib.c.sqlite3_create_function_v2(database, name, 0, FLAGS, database, this.#call, 0, 0, this.#destroy);
    return lib.withString('last_insert_rowid', define) === 0;
  }
}
