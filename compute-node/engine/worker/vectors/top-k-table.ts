/** Implements `vector_top_k(index, vector, k)` as an eponymous virtual table. See sqlite.org/vtab.html. */
import { CODE_NO_MEMORY } from '../sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';
import { encodeVector, vectorError } from './formats.ts';
import { Search, type SearchEnvironment, type SearchRequest } from './search.ts';
import { argumentAt, blobOf, resultCodeOf, resultValue, textOf, VALUE, vectorOf } from './sql-values.ts';

const DECLARATION = 'CREATE TABLE x(idx HIDDEN, vector HIDDEN, k HIDDEN, id)';
const PARAMETERS = 3;
const ID_COLUMN = 3;
const EQUALS = 2;
const CODE_CONSTRAINT = 19;
const VTAB_INNOCUOUS = 2;
const ESTIMATED_ROWS = 10n;

// The sizes and field offsets of SQLite's structs.
const MODULE = {
  bytes: 100,
  connect: 8,
  bestIndex: 12,
  disconnect: 16,
  open: 24,
  close: 28,
  filter: 32,
  next: 36,
  eof: 40,
  column: 44,
  rowid: 48,
} as const;
/** sqlite3_vtab, followed by the connection. */
const TABLE = { bytes: 16, error: 8, database: 12 } as const;
const CURSOR = { bytes: 4, table: 0 } as const;
const INDEX_INFO = { count: 0, constraints: 4, usage: 16, cost: 40, rows: 48 } as const;
const CONSTRAINT = { bytes: 12, column: 0, operator: 4, isUsable: 5 } as const;
const USAGE = { bytes: 8, argument: 0, isOmitted: 4 } as const;

export class TopKTable {
  /** The `sqlite3_module*` to register. */
  readonly module: Pointer;
  readonly #lib: SqliteLibrary;
  readonly #env: SearchEnvironment;
  /** The search of each open cursor. */
  readonly #searches = new Map<Pointer, Search>();
  #hasMethods = false;

  constructor(env: SearchEnvironment) {
    this.#env = env;
    this.#lib = env.lib;
    this.module = this.#allocateZeros(MODULE.bytes);
    this.#define(MODULE.connect, 'i(ppippp)', (database, _data, _count, _values, out) =>
      this.#connect(database, out),
    );
  }

  /** Each callback compiles a small module, so all but `connect` wait until a statement uses the table. */
  #defineMethods(): void {
    const lib = this.#lib;
    const { c } = lib;
    const search = (cursor: Pointer): Search => this.#searches.get(cursor) as Search;
    this.#define(MODULE.bestIndex, 'i(pp)', (_table, info) => this.#bestIndex(info));
    this.#define(MODULE.disconnect, 'i(p)', (table) => c.sqlite3_free(table));
    this.#define(MODULE.open, 'i(pp)', (table, out) => {
      const cursor = this.#allocateZeros(CURSOR.bytes);
      this.#searches.set(cursor, new Search(this.#env, lib.pointer(table + TABLE.database)));
      lib.view.setUint32(out, cursor, true);
    });
    this.#define(MODULE.close, 'i(p)', (cursor) => {
      search(cursor).close();
      this.#searches.delete(cursor);
      c.sqlite3_free(cursor);
    });
    this.#define(MODULE.filter, 'i(pipip)', (cursor, _plan, _planText, count, values) =>
      this.#reporting(cursor, () => search(cursor).start(this.#request(count, values))),
    );
    this.#define(MODULE.next, 'i(p)', (cursor) => this.#reporting(cursor, () => search(cursor).next()));
    this.#define(MODULE.eof, 'i(p)', (cursor) => Number(search(cursor).key === null));
    this.#define(MODULE.column, 'i(ppi)', (cursor, context, column) => {
      const { key } = search(cursor);
      if (column === ID_COLUMN && key !== null) resultValue(lib, context, key);
    });
    this.#define(MODULE.rowid, 'i(pp)', (cursor, out) => {
      const { key, position } = search(cursor);
      const isInteger = key !== null && c.sqlite3_value_type(key) === VALUE.INTEGER;
      lib.view.setBigInt64(out, isInteger ? c.sqlite3_value_int64(key) : BigInt(position), true);
    });
    this.#hasMethods = true;
  }

  #connect(database: Pointer, out: Pointer): number {
    const lib = this.#lib;
    if (!this.#hasMethods) this.#defineMethods();
    // The library's scratch memory holds the statement that SQLite is preparing.
    const declaration = lib.ownedString(DECLARATION);
    const code = lib.c.sqlite3_declare_vtab(database, declaration);
    lib.c.sqlite3_free(declaration);
    if (code !== 0) return code;
    lib.c.sqlite3__wasm_vtab_config(database, VTAB_INNOCUOUS, 0);
    const table = this.#allocateZeros(TABLE.bytes);
    lib.view.setUint32(table + TABLE.database, database, true);
    lib.view.setUint32(out, table, true);
    return 0;
  }

  /** Passes the three arguments to `filter`, and rejects a join order in which one is not known yet. */
  #bestIndex(info: Pointer): number {
    const { view } = this.#lib;
    const constraints = view.getUint32(info + INDEX_INFO.constraints, true);
    const usage = view.getUint32(info + INDEX_INFO.usage, true);
    const all = Array.from({ length: view.getInt32(info + INDEX_INFO.count, true) }, (_, i) => i);
    const field = (i: number, offset: number): Pointer => constraints + i * CONSTRAINT.bytes + offset;
    let passed = 0;
    for (let column = 0; column < PARAMETERS; column += 1) {
      const given = all.filter(
        (i) =>
          view.getInt32(field(i, CONSTRAINT.column), true) === column &&
          view.getUint8(field(i, CONSTRAINT.operator)) === EQUALS,
      );
      if (given.length === 0) continue;
      const usable = given.find((i) => view.getUint8(field(i, CONSTRAINT.isUsable)) !== 0);
      if (usable === undefined) return CODE_CONSTRAINT;
      passed += 1;
      view.setInt32(usage + usable * USAGE.bytes + USAGE.argument, passed, true);
      view.setUint8(usage + usable * USAGE.bytes + USAGE.isOmitted, 1);
    }
    // A high cost makes the search the outer loop of a join, so that it runs once.
    view.setFloat64(info + INDEX_INFO.cost, passed === PARAMETERS ? 1e9 : 1e18, true);
    view.setBigInt64(info + INDEX_INFO.rows, ESTIMATED_ROWS, true);
    return 0;
  }

  #request(count: number, values: Pointer): SearchRequest {
    const lib = this.#lib;
    const { c } = lib;
    if (count !== PARAMETERS)
      throw vectorError(`vector index(search): got ${count} parameters, expected ${PARAMETERS}`);
    const [index, query, limit] = [0, 1, 2].map((i) => argumentAt(lib, values, i)) as [
      Pointer,
      Pointer,
      Pointer,
    ];
    if (c.sqlite3_value_type(index) !== VALUE.TEXT)
      throw vectorError('vector index(search): first parameter (index) must be a string');
    const vector = vectorOf(lib, query);
    // JavaScript clients send every number as a float.
    const k = c.sqlite3_value_type(limit) <= VALUE.FLOAT ? c.sqlite3_value_double(limit) : Number.NaN;
    if (!Number.isInteger(k))
      throw vectorError('vector index(search): third parameter (k) must be an integer');
    if (k < 0) throw vectorError('vector index(search): third parameter (k) must be a non-negative integer');
    const isBlob = c.sqlite3_value_type(query) === VALUE.BLOB;
    return {
      index: textOf(lib, index),
      vector,
      blob: isBlob ? new Uint8Array(blobOf(lib, query)) : encodeVector(vector.type, vector.values),
      k: Math.min(k, Number.MAX_SAFE_INTEGER),
    };
  }

  /** Runs `work`, and leaves the message of its error where SQLite looks for it. */
  #reporting(cursor: Pointer, work: () => void): number {
    const lib = this.#lib;
    try {
      work();
      return 0;
    } catch (thrown) {
      const { code, message } = resultCodeOf(thrown);
      if (code === CODE_NO_MEMORY) return code;
      const text = lib.ownedString(message);
      const field = lib.pointer(cursor + CURSOR.table) + TABLE.error;
      lib.c.sqlite3_free(lib.pointer(field));
      lib.view.setUint32(field, text, true);
      return code;
    }
  }

  /** Sets a method of the module. One that returns no number has succeeded. */
  #define(offset: number, signature: string, method: (...args: Arguments) => unknown): void {
    const pointer = this.#lib.callback(signature, (...args: Arguments) => {
      try {
        return Number(method(...args) ?? 0);
      } catch (thrown) {
        return resultCodeOf(thrown).code;
      }
    });
    this.#lib.view.setUint32(this.module + offset, pointer, true);
  }

  #allocateZeros(bytes: number): Pointer {
    const at = this.#lib.allocate(bytes);
    this.#lib.heap.fill(0, at, at + bytes);
    return at;
  }
}

/** The leading arguments of a method, all of which are pointers or integers. */
type Arguments = [number, number, number, number, number];
