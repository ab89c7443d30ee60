/**
 * Calls SQLite's own functions, through a private connection. Their results then do not depend on the version of
 * Node.js, and their clock is that of the running statement (replay/statement-inputs.ts).
 */
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { VALUE } from '../../engine/worker/sqlite/sql-values.ts';

const OPEN_READWRITE_CREATE = 0x2 | 0x4;
const ROW = 100;
const TRANSIENT: Pointer = -1;

export class BuiltIns {
  readonly #lib: SqliteLibrary;
  readonly #database: Pointer;
  readonly #statements = new Map<string, Pointer>();

  /** Opening a connection draws random numbers. Inside a statement, it would change those of a replay. */
  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#database = this.#create(':memory:', (name) =>
      lib.c.sqlite3_open_v2(name, lib.out, OPEN_READWRITE_CREATE, 0),
    );
  }

  /** `expression` must give a number or NULL. Its parameters take these `sqlite3_value*`. */
  evaluate(expression: string, values: readonly Pointer[]): bigint | number | null {
    const lib = this.#lib;
    const { c } = lib;
    const statement =
      this.#statements.get(expression) ??
      this.#create(`SELECT ${expression}`, (sql) =>
        c.sqlite3_prepare_v3(this.#database, sql, -1, 0, lib.out, 0),
      );
    this.#statements.set(expression, statement);
    try {
      const isBound = values.every((value, i) => this.#bind(statement, i + 1, value) === 0);
      if (!isBound || c.sqlite3_step(statement) !== ROW) throw lib.outOfMemory();
      const type = c.sqlite3_column_type(statement, 0);
      if (type === VALUE.INTEGER) return c.sqlite3_column_int64(statement, 0);
      return type === VALUE.NULL ? null : c.sqlite3_column_double(statement, 0);
    } finally {
      c.sqlite3_reset(statement);
      c.sqlite3_clear_bindings(statement);
    }
  }

  #bind(statement: Pointer, index: number, value: Pointer): number {
    const { c } = this.#lib;
    const type = c.sqlite3_value_type(value);
    if (type === VALUE.NULL) return 0;
    if (type === VALUE.INTEGER) return c.sqlite3_bind_int64(statement, index, c.sqlite3_value_int64(value));
    if (type === VALUE.FLOAT) return c.sqlite3_bind_double(statement, index, c.sqlite3_value_double(value));
    const at = c.sqlite3_value_text(value);
    if (at === 0) throw this.#lib.outOfMemory();
    const bind = type === VALUE.TEXT ? c.sqlite3_bind_text : c.sqlite3_bind_blob;
    return bind(statement, index, at, c.sqlite3_value_bytes(value), TRANSIENT);
  }

  /** Returns the object that `create` leaves in `lib.out`. The scratch memory may hold the running statement. */
  #create(text: string, create: (at: Pointer) => number): Pointer {
    const lib = this.#lib;
    const at = lib.ownedString(text);
    const code = create(at);
    lib.c.sqlite3_free(at);
    if (code !== 0) throw lib.outOfMemory();
    return lib.pointer(lib.out);
  }
}
