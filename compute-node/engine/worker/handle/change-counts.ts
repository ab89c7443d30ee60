/**
 * Reads and sets changes() and total_changes() of a SQLite connection. Like last_insert_rowid(), they belong
 * to the client that is using the connection, but SQLite has no setters for them. They are adjacent fields of
 * the connection's struct, which are located by searching it for distinctive values. A SQLite build with a
 * different layout fails an assertion here instead of giving clients wrong values.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { Changes } from '../../client-memory.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';

export const NO_CHANGES: Changes = { last: 0n, total: 0n };

/** An upper bound on the size of the struct. */
const SEARCHED_BYTES = 2_048;
const INTEGER_BYTES = 8;
const OPEN_READWRITE_CREATE = 0x6;
/** The row counts of the two probe statements. */
const FIRST_ROWS = 3;
const SECOND_ROWS = 41;

export class ChangeCounts {
  readonly #lib: SqliteLibrary;
  /** The offset of the last statement's change count in the struct. The total follows it. */
  readonly #offset: number;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const { c } = lib;
    lib.withString(':memory:', (name) => c.sqlite3_open_v2(name, lib.out, OPEN_READWRITE_CREATE, 0));
    const db = lib.pointer(lib.out);
    const run = (sql: string): number => lib.withString(sql, (at) => c.sqlite3_exec(db, at, 0, 0, 0));
    const insert = (rows: number): number =>
      run(
        `INSERT INTO t WITH r(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < ${rows}) SELECT n FROM r`,
      );
    try {
      run('CREATE TABLE t (n)');
      insert(FIRST_ROWS);
      const candidates = this.#offsetsOf(db, { last: BigInt(FIRST_ROWS), total: BigInt(FIRST_ROWS) });
      insert(SECOND_ROWS);
      const left = this.#offsetsOf(db, {
        last: BigInt(SECOND_ROWS),
        total: BigInt(FIRST_ROWS + SECOND_ROWS),
      });
      const found = left.filter((offset) => candidates.includes(offset));
      assert(found.length === 1, 'could not locate the change counters in this build of SQLite');
      this.#offset = found[0] as number;
    } finally {
      c.sqlite3_close_v2(db);
    }
  }

  get(db: Pointer): Changes {
    return this.#at(db + this.#offset);
  }

  set(db: Pointer, { last, total }: Changes): void {
    const { view } = this.#lib;
    view.setBigInt64(db + this.#offset, last, true);
    view.setBigInt64(db + this.#offset + INTEGER_BYTES, total, true);
  }

  #at(pointer: Pointer): Changes {
    const { view } = this.#lib;
    return {
      last: view.getBigInt64(pointer, true),
      total: view.getBigInt64(pointer + INTEGER_BYTES, true),
    };
  }

  #offsetsOf(db: Pointer, { last, total }: Changes): number[] {
    const offsets: number[] = [];
    for (let offset = 0; offset < SEARCHED_BYTES; offset += INTEGER_BYTES) {
      const there = this.#at(db + offset);
      if (there.last === last && there.total === total) offsets.push(offset);
    }
    return offsets;
  }
}
