/**
 * Asks a build of SQLite what it reads from a row that is older than its column. Such a row has no value there, and
 * versions differ in how they derive one from the DEFAULT.
 *
 * The answer is needed while SQLite compiles a statement, and a package's loader is asynchronous. So this file makes a
 * bare instance, which has no access to the system and serves only a database in memory.
 */
import { readFileSync } from 'node:fs';
import { assert } from '../../../../src/base/assert.ts';
import { BoundedMap } from '../../../../src/base/bounded-map.ts';
import type { SqliteVersion } from '../../database-file/sqlite-stamp.ts';
import type { SqliteExports } from '../sqlite/sqlite-library.ts';
import { wasmPathOf } from '../../wasm/sqlite-builds.ts';

interface Memory {
  readonly buffer: ArrayBuffer;
  grow(pages: number): number;
}

declare const WebAssembly: {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Memory: new (pages: { initial: number; maximum: number }) => Memory;
  readonly Instance: new (
    module: object,
    imports: object,
  ) => { readonly exports: SqliteExports & { __wasm_call_ctors(): void } };
};

/** As in the packages' loaders. */
const PAGES = { initial: 128, maximum: 32_768 };
const PAGE_BYTES = 65_536;
/** Most schemas repeat the same few defaults. */
const MAX_ANSWERS = 2_000;
const OPEN_READWRITE_CREATE = 0x6;
const ROW = 100;
const NO_MEMORY = 7;
const DBCONFIG_DQS_DDL = 1014;
/** `quote` would drop the sign of a zero, and end a text at its first NUL. */
const AS_LITERAL = `
  SELECT CASE WHEN typeof(c) = 'text' THEN 'CAST(x''' || hex(c) || ''' AS TEXT)'
              WHEN typeof(c) = 'real' AND c = 0 AND atan2(c, -1) < 0 THEN '-0.0' ELSE quote(c) END FROM t`;

const answers = new BoundedMap<string, string | null>(MAX_ANSWERS);
const instances = new Map<SqliteVersion, WeakRef<BareSqlite>>();

/**
 * Returns the value as a constant expression, or null if no column with this `declaration`, a type and a DEFAULT, can be
 * added to a table that has rows.
 */
export function addedColumnValue(version: SqliteVersion, declaration: string): string | null {
  const key = `${version} ${declaration}`;
  const known = answers.get(key);
  if (known !== undefined) return known;
  const sqlite = instances.get(version)?.deref() ?? new BareSqlite(version);
  instances.set(version, new WeakRef(sqlite));
  const value = sqlite.lastResultOf([
    'CREATE TABLE t (a)',
    'INSERT INTO t VALUES (0)',
    `ALTER TABLE t ADD COLUMN c ${declaration}`,
    AS_LITERAL,
  ]);
  answers.set(key, value);
  return value;
}

class BareSqlite {
  readonly #memory = new WebAssembly.Memory(PAGES);
  readonly #c: SqliteExports;
  readonly #out: number;

  constructor(version: SqliteVersion) {
    const memory = this.#memory;
    const provided: Record<string, unknown> = {
      memory,
      emscripten_resize_heap: (bytes: number) =>
        memory.grow(Math.ceil((bytes - memory.buffer.byteLength) / PAGE_BYTES)) > 0,
      emscripten_date_now: () => 0,
    };
    // Every other call of the system fails.
    const imports = new Proxy(provided, { get: (_, name: string) => provided[name] ?? (() => -1) });
    const module = new WebAssembly.Module(readFileSync(wasmPathOf(version)));
    const { exports } = new WebAssembly.Instance(module, { env: imports, wasi_snapshot_preview1: imports });
    exports.__wasm_call_ctors();
    this.#c = exports;
    this.#out = exports.malloc(Uint32Array.BYTES_PER_ELEMENT);
  }

  /** Runs the statements in a new database. Returns the text that the last one selects, or null if any fails. */
  lastResultOf(statements: readonly string[]): string | null {
    const c = this.#c;
    const database = this.#created(':memory:', (at) =>
      c.sqlite3_open_v2(at, this.#out, OPEN_READWRITE_CREATE, 0),
    );
    assert(database !== 0, 'could not open a database in memory');
    c.sqlite3__wasm_db_config_ip(database, DBCONFIG_DQS_DDL, 1, 0);
    let result: string | null = null;
    for (const sql of statements) {
      const statement = this.#created(sql, (at) => c.sqlite3_prepare_v3(database, at, -1, 0, this.#out, 0));
      if (statement !== 0 && c.sqlite3_step(statement) === ROW) result = this.#firstColumn(statement);
      const code = statement === 0 ? c.sqlite3_extended_errcode(database) : c.sqlite3_finalize(statement);
      assert(code !== NO_MEMORY, 'SQLite has no memory for the default of a column');
      if (code !== 0) break;
    }
    c.sqlite3_close_v2(database);
    return result;
  }

  /** Returns the object that `create` has made from the text, or 0. */
  #created(text: string, create: (at: number) => number): number {
    const bytes = Buffer.from(`${text}\0`);
    const at = this.#c.sqlite3_malloc(bytes.length);
    assert(at !== 0, 'SQLite has no memory for the default of a column');
    Buffer.from(this.#memory.buffer).set(bytes, at);
    const code = create(at);
    this.#c.sqlite3_free(at);
    return code === 0 ? new DataView(this.#memory.buffer).getUint32(this.#out, true) : 0;
  }

  #firstColumn(statement: number): string {
    const at = this.#c.sqlite3_column_text(statement, 0);
    const length = this.#c.sqlite3_column_bytes(statement, 0);
    return Buffer.from(this.#memory.buffer, at, length).toString();
  }
}
