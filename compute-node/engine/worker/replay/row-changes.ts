/**
 * Summarizes the rows that a statement changes, including those of its triggers and foreign key actions, so
 * that two runs of it can be compared. A number that an UPDATE changes counts by its difference, because
 * additions give the same sum in any order.
 */
import { isDeepStrictEqual } from 'node:util';
import { crc32 } from 'node:zlib';
import { deferred } from '../../../../src/base/cleanup.ts';
import type { RowChanges } from '../../worker-messages.ts';
import type { SqlHandle } from '../handle/sql-handle.ts';
import { OPERATION, PreupdateHook } from '../sqlite/preupdate-hook.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';

const { insert: INSERT, update: UPDATE } = OPERATION;
const TYPE_INTEGER = 1;
const TYPE_FLOAT = 2;
const TYPE_TEXT = 3;
const TYPE_BLOB = 4;
/** The same addition to two different reals is rounded differently. */
const DIFFERENCE_DIGITS = 6;

/** A number, or a description of any other value. */
type Value = bigint | number | string;

const watchers = new WeakMap<SqliteLibrary, ChangeWatcher>();

export class ChangeWatcher {
  readonly #lib: SqliteLibrary;
  readonly #hook: PreupdateHook;
  readonly #out: Pointer;

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#hook = PreupdateHook.of(lib);
    this.#out = this.#hook.out;
  }

  static of(lib: SqliteLibrary): ChangeWatcher {
    return watchers.getOrInsertComputed(lib, () => new ChangeWatcher(lib));
  }

  /** Calls `step`, and adds the rows that it changes on `handle` to `changes`. */
  watch({ database }: SqlHandle, changes: RowChanges, step: () => boolean): boolean {
    const stop = this.#hook.listen(database, (operation, _schema, table, rowid) =>
      this.#add(changes, database, operation, this.#lib.string(table) ?? '', rowid),
    );
    using _ = deferred(stop);
    return step();
  }

  #add(changes: RowChanges, db: Pointer, operation: number, name: string, rowid: bigint): void {
    const { c } = this.#lib;
    const table = changes.getOrInsertComputed(name, () => ({ inserted: [], modified: 0 }));
    const count = c.sqlite3_preupdate_count(db);
    let change = `${operation} ${rowid}`;
    for (let i = 0; i < count; i += 1) {
      const before = operation === INSERT ? '' : this.#value(c.sqlite3_preupdate_old(db, i, this.#out));
      const after =
        operation === INSERT || operation === UPDATE
          ? this.#value(c.sqlite3_preupdate_new(db, i, this.#out))
          : '';
      if (operation === INSERT) table.inserted[i] = crc32(`${after},`, table.inserted[i] ?? 0);
      else if (before !== after) change += `,${i} ${differenceOf(before, after)}`;
    }
    if (operation !== INSERT) table.modified = crc32(`${change};`, table.modified);
  }

  /** Reads the value that a call with the result `code` has returned. A virtual column has none. */
  #value(code: number): Value {
    if (code !== 0) return 'none';
    const lib = this.#lib;
    const value = lib.pointer(this.#out);
    const type = lib.c.sqlite3_value_type(value);
    if (type === TYPE_INTEGER) return lib.c.sqlite3_value_int64(value);
    if (type === TYPE_FLOAT) return lib.c.sqlite3_value_double(value);
    if (type !== TYPE_TEXT && type !== TYPE_BLOB) return 'null';
    const at = lib.c.sqlite3_value_blob(value);
    const length = at === 0 ? 0 : lib.c.sqlite3_value_bytes(value);
    return `${type}:${length}:${crc32(lib.bytes(at, length))}`;
  }
}

function differenceOf(before: Value, after: Value): string {
  if (typeof before === 'string' || typeof after === 'string') return `${before} ${after}`;
  if (typeof before === 'bigint' && typeof after === 'bigint') return String(after - before);
  return String(Number((Number(after) - Number(before)).toPrecision(DIFFERENCE_DIGITS)));
}

/** Compares two runs of a statement on one state, which have reported the same number of affected rows. */
export function isIdentical(first: RowChanges, second: RowChanges, affectedRows: number): boolean {
  // SQLite empties a whole table unseen, unless it has compiled the DELETE while a listener was there.
  const hasEmptiedTable = affectedRows > 0 && first.size + second.size === 1;
  return hasEmptiedTable || isDeepStrictEqual(first, second);
}
