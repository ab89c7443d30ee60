/**
 * Lets one connection read a state that another version of SQLite has computed (database-file/sqlite-stamp.ts), without
 * changing it. Points in time, read replicas and secondary regions need that, and so does a volume until it is converted.
 *
 * Invariants
 * 1. No query of such a state uses a computed index.
 * 2. A row that lacks a column reads as it did in the stamped version.
 * 3. These edits of the parsed schema never serve another state, because a conversion changes the schema cookie.
 *
 * SQLite can load a schema in the middle of a step, but always calls the authorizer before it plans with it.
 */
import type { ForeignSchema, SqliteVersion } from '../../database-file/sqlite-stamp.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { type ComputedTable, computedTables } from './computed-parts.ts';
import { Constants } from './constants.ts';
import { ParsedSchema } from './schema-structs.ts';

export class ForeignReads {
  readonly schema: ParsedSchema;
  /** False while a write is compiled, which needs every index and will be compiled again before it runs. */
  mayHide = true;
  readonly #lib: SqliteLibrary;
  readonly #constants: Constants;
  #edited: { readonly generation: number; readonly tables: readonly ComputedTable[] } | null = null;
  #isHiding = false;

  constructor(lib: SqliteLibrary, database: Pointer) {
    this.#lib = lib;
    this.schema = new ParsedSchema(lib, database);
    this.#constants = new Constants(lib);
  }

  /** The tables of the loaded schema that need a conversion, as of the last `follow`. */
  get tables(): readonly ComputedTable[] {
    return this.#edited?.generation === this.schema.generation ? this.#edited.tables : [];
  }

  get isHiding(): boolean {
    return this.#isHiding && this.tables.length > 0;
  }

  /**
   * Edits the loaded schema if it is that of `foreign`, and returns whether it is. A PRAGMA must see the indexes as they
   * are defined.
   */
  follow(foreign: ForeignSchema, isPragma: boolean): boolean {
    const { schema } = this;
    if (!schema.isLoaded || schema.cookie !== foreign.cookie) return false;
    if (this.#edited?.generation !== schema.generation) this.#edit(foreign.stamp);
    const isHiding = this.mayHide && !isPragma;
    if (isHiding === this.#isHiding) return true;
    for (const index of this.tables.flatMap(({ indexes }) => indexes))
      schema.setHidden(index, isHiding, this.#constants.of('0'));
    this.#isHiding = isHiding;
    return true;
  }

  /**
   * Repeats a compilation that has failed, perhaps for lack of a hidden index. The result counts only for a write.
   * `compile` returns SQLite's code, and leaves the statement in `out`.
   */
  compileAsWrite(compile: () => number): number {
    const { c, out } = this.#lib;
    this.mayHide = false;
    try {
      const code = compile();
      if (code !== 0 || c.sqlite3_stmt_readonly(this.#lib.pointer(out)) === 0) return code;
      c.sqlite3_finalize(this.#lib.pointer(out));
    } finally {
      this.mayHide = true;
    }
    return compile();
  }

  /** Call it after the connection has closed. */
  close(): void {
    this.#constants.close();
  }

  #edit(stamp: SqliteVersion): void {
    const { schema } = this;
    const tables = computedTables(this.#lib, schema, stamp);
    for (const { at, value } of tables.flatMap(({ defaults }) => defaults))
      schema.replaceDefault(at, this.#constants.of(value));
    this.#edited = { generation: schema.generation, tables };
    this.#isHiding = false;
  }
}
