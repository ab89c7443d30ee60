/**
 * Finds out which parameters SQLite has looked at while it compiled a statement. It records them in two adjacent
 * fields of the statement's struct, `expmask` and `smimask`, for which it has no getters. They are located by
 * searching a statement for distinctive values, so a build with another layout fails an assertion here.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** An upper bound on the size of the struct. */
const SEARCHED_BYTES = 320;
const MASK_BYTES = 4;
const OPEN_READWRITE_CREATE = 0x6;
const PROBE = 'SELECT 1 FROM sqlite_schema WHERE rootpage = ?23 ORDER BY name LIMIT ?29';

export interface Masks {
  /** The parameters that the planner has looked at. */
  readonly seen: number;
  /** Those of which it has only asked whether they are the integer 0 or 1. */
  readonly seenAsFlags: number;
}

/** Returns the bit of the parameter at `position` (from 0). All from the 32nd on share one. */
export function bitOf(position: number): number {
  return 1 << Math.min(position, 31);
}

export class PlanMasks {
  readonly #lib: SqliteLibrary;
  readonly #offset: number;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const { c } = lib;
    lib.withString(':memory:', (name) => c.sqlite3_open_v2(name, lib.out, OPEN_READWRITE_CREATE, 0));
    const database = lib.pointer(lib.out);
    lib.withString(PROBE, (sql) => c.sqlite3_prepare_v3(database, sql, -1, 0, lib.out, 0));
    const statement = lib.pointer(lib.out);
    const found: number[] = [];
    for (let offset = 0; offset < SEARCHED_BYTES; offset += MASK_BYTES) {
      const { seen, seenAsFlags } = this.#at(statement + offset);
      if (seen === (bitOf(22) | bitOf(28)) && seenAsFlags === bitOf(22)) found.push(offset);
    }
    c.sqlite3_finalize(statement);
    c.sqlite3_close_v2(database);
    assert(found.length === 1, "could not locate the planner's masks in this build of SQLite");
    this.#offset = found[0] as number;
  }

  /** Returns the masks and clears them. From then on, no binding makes SQLite compile the statement again. */
  take(statement: Pointer): Masks {
    const at = statement + this.#offset;
    const masks = this.#at(at);
    this.#lib.view.setBigInt64(at, 0n, true);
    return masks;
  }

  /** Makes SQLite compile the statement again at its next step. It also clears the bindings. */
  expire(statement: Pointer): void {
    this.#lib.view.setInt32(statement + this.#offset, 1, true);
    this.#lib.c.sqlite3_clear_bindings(statement);
    this.take(statement);
  }

  #at(pointer: Pointer): Masks {
    const { view } = this.#lib;
    return { seen: view.getInt32(pointer, true), seenAsFlags: view.getInt32(pointer + MASK_BYTES, true) };
  }
}
