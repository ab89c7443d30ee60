/**
 * Replaces SQLite's table `pragma_data_version`. SQLite's counter starts again with each connection, so a client would
 * miss a commit after its volume has moved or slept.
 */
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';
import { type TableCursor, TableFunction } from './table-function.ts';
import { resultCodeOf } from './sql-values.ts';

const instances = new WeakMap<SqliteLibrary, DataVersionTable>();

export class DataVersionTable {
  readonly #lib: SqliteLibrary;
  readonly #module: Pointer;
  /** Each connection's source of the version, by its `sqlite3*`. */
  readonly #sources = new Map<Pointer, () => number>();

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#module = new TableFunction(lib, {
      declaration: 'CREATE TABLE x(data_version)',
      parameters: [],
      plan: () => ({ id: 0, cost: 1, rows: 1n, isOrdered: false }),
      open: (database) => this.#cursorOf(this.#sources.get(database) as () => number),
      failureOf: resultCodeOf,
    }).module;
  }

  static of(lib: SqliteLibrary): DataVersionTable {
    return instances.getOrInsertComputed(lib, () => new DataVersionTable(lib));
  }

  /** Call it after the connection has closed. */
  static forget(lib: SqliteLibrary, database: Pointer): void {
    const table = instances.get(lib);
    if (table !== undefined) table.#sources.delete(database);
  }

  /** Returns false if memory has run out. */
  addTo(database: Pointer, version: () => number): boolean {
    const lib = this.#lib;
    this.#sources.set(database, version);
    const define = (name: Pointer): number => lib.c.sqlite3_create_module(database, name, this.#module, 0);
    return lib.withString('pragma_data_version', define) === 0;
  }

  #cursorOf(version: () => number): TableCursor {
    let isAtEnd = false;
    return {
      start: () => {
        isAtEnd = false;
      },
      next: () => {
        isAtEnd = true;
      },
      isAtEnd: () => isAtEnd,
      column: (context) => this.#lib.c.sqlite3_result_int64(context, BigInt(version())),
      rowid: () => 1n,
    };
  }
}
