/** Makes constant expressions in the form of SQLite's parser, which can be put into a parsed schema. */
import { assert } from '../../../../src/base/assert.ts';
import { noMemory } from '../sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { ParsedSchema } from './schema-structs.ts';

const OPEN_READWRITE_CREATE = 0x6;
const DBCONFIG_LOOKASIDE = 1001;

/**
 * Each expression is the DEFAULT of a table in memory. Each has a database of its own, because SQLite drops a whole
 * schema when a change of it fails.
 */
export class Constants {
  readonly #lib: SqliteLibrary;
  readonly #made = new Map<string, Pointer>();
  readonly #databases: Pointer[] = [];

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
  }

  /** It leaves the instance's scratch memory alone, because a statement that is being compiled may lie there. */
  of(sql: string): Pointer {
    return this.#made.getOrInsertComputed(sql, () => {
      const database = this.#open();
      const create = `PRAGMA page_size = 512; CREATE TABLE t (c DEFAULT (${sql}))`;
      this.#call(create, (at) => this.#lib.c.sqlite3_exec(database, at, 0, 0, 0));
      const schema = new ParsedSchema(this.#lib, database);
      const initial = schema.tables().find(({ name }) => name === 't')?.columns[0]?.initial;
      assert(initial != null, 'could not locate a default in this build of SQLite');
      return schema.expressionOf(initial.at);
    });
  }

  /** Call it once no schema has any of the expressions. */
  close(): void {
    for (const database of this.#databases.splice(0)) this.#lib.c.sqlite3_close_v2(database);
    this.#made.clear();
  }

  #open(): Pointer {
    const lib = this.#lib;
    const out = lib.allocate(Uint32Array.BYTES_PER_ELEMENT);
    try {
      this.#call(':memory:', (at) => lib.c.sqlite3_open_v2(at, out, OPEN_READWRITE_CREATE, 0));
      const database = lib.pointer(out);
      this.#databases.push(database);
      lib.c.sqlite3__wasm_db_config_pii(database, DBCONFIG_LOOKASIDE, 0, 0, 0);
      return database;
    } finally {
      lib.c.sqlite3_free(out);
    }
  }

  #call(text: string, call: (at: Pointer) => number): void {
    const at = this.#lib.ownedString(text);
    const code = call(at);
    this.#lib.c.sqlite3_free(at);
    if (code !== 0) throw noMemory(this.#lib);
  }
}
