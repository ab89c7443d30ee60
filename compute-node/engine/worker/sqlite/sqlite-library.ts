/**
 * Wraps the WebAssembly build of SQLite. It calls the exported C functions directly, because the package's
 * conversion layers cost more than the calls, and it provides memory access for strings and blobs.
 *
 * Pointers are numbers, 64-bit integers are bigints, and text is UTF-8. Any call may grow the memory, so
 * `heap` must be read again after each one.
 */
import type { Sqlite3Static } from '@sqlite.org/sqlite-wasm';
import { assert } from '../../../../src/base/assert.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import { GIB, MIB, sizeText } from '../../../../src/base/limits.ts';
import type { MemoryShare } from '../../wasm/memory-budget.ts';
import { compileSqlite, loaderOptions, type SqliteModule } from '../../wasm/sqlite-module.ts';
import type { SqlValue } from '../../api.ts';
import { buildOf, NEWEST_SQLITE } from '../../wasm/sqlite-builds.ts';
import type { SqliteVersion } from '../../database-file/sqlite-stamp.ts';

export type Pointer = number;

/** The exported C functions, with their C signatures. See sqlite.org/c3ref. */
export interface SqliteExports {
  sqlite3_open_v2(name: Pointer, out: Pointer, flags: number, vfs: Pointer): number;
  sqlite3_close_v2(db: Pointer): number;
  sqlite3_prepare_v3(
    db: Pointer,
    sql: Pointer,
    length: number,
    flags: number,
    out: Pointer,
    tail: Pointer,
  ): number;
  sqlite3_step(stmt: Pointer): number;
  sqlite3_interrupt(db: Pointer): void;
  sqlite3_reset(stmt: Pointer): number;
  sqlite3_finalize(stmt: Pointer): number;
  sqlite3_clear_bindings(stmt: Pointer): number;
  sqlite3_bind_null(stmt: Pointer, index: number): number;
  sqlite3_bind_int64(stmt: Pointer, index: number, value: bigint): number;
  sqlite3_bind_double(stmt: Pointer, index: number, value: number): number;
  sqlite3_bind_text(stmt: Pointer, index: number, value: Pointer, length: number, dtor: Pointer): number;
  sqlite3_bind_blob(stmt: Pointer, index: number, value: Pointer, length: number, dtor: Pointer): number;
  sqlite3_bind_zeroblob(stmt: Pointer, index: number, length: number): number;
  sqlite3_bind_parameter_count(stmt: Pointer): number;
  sqlite3_bind_parameter_name(stmt: Pointer, index: number): Pointer;
  sqlite3_column_count(stmt: Pointer): number;
  sqlite3_column_name(stmt: Pointer, index: number): Pointer;
  sqlite3_column_decltype(stmt: Pointer, index: number): Pointer;
  sqlite3_column_type(stmt: Pointer, index: number): number;
  sqlite3_column_int64(stmt: Pointer, index: number): bigint;
  sqlite3_column_double(stmt: Pointer, index: number): number;
  sqlite3_column_text(stmt: Pointer, index: number): Pointer;
  sqlite3_column_blob(stmt: Pointer, index: number): Pointer;
  sqlite3_column_bytes(stmt: Pointer, index: number): number;
  sqlite3_sql(stmt: Pointer): Pointer;
  sqlite3_randomness(length: number, out: Pointer): void;
  sqlite3_result_int64(context: Pointer, value: bigint): void;
  sqlite3_next_stmt(db: Pointer, after: Pointer): Pointer;
  sqlite3_table_column_metadata(
    db: Pointer,
    schema: Pointer,
    table: Pointer,
    column: Pointer,
    ...outputs: [0, 0, 0, 0, 0]
  ): number;
  sqlite3_stmt_busy(stmt: Pointer): number;
  sqlite3_stmt_readonly(stmt: Pointer): number;
  sqlite3_stmt_isexplain(stmt: Pointer): number;
  sqlite3_stmt_status(stmt: Pointer, op: number, reset: number): number;
  sqlite3_changes64(db: Pointer): bigint;
  sqlite3_total_changes64(db: Pointer): bigint;
  sqlite3_last_insert_rowid(db: Pointer): bigint;
  sqlite3_set_last_insert_rowid(db: Pointer, rowid: bigint): void;
  sqlite3_get_autocommit(db: Pointer): number;
  sqlite3_txn_state(db: Pointer, schema: Pointer): number;
  sqlite3_extended_errcode(db: Pointer): number;
  sqlite3_extended_result_codes(db: Pointer, on: number): number;
  sqlite3_errmsg(db: Pointer): Pointer;
  sqlite3_error_offset(db: Pointer): number;
  sqlite3_limit(db: Pointer, id: number, value: number): number;
  sqlite3_progress_handler(db: Pointer, ops: number, handler: Pointer, arg: Pointer): void;
  sqlite3_set_authorizer(db: Pointer, callback: Pointer, arg: Pointer): number;
  sqlite3_vfs_find(name: Pointer): Pointer;
  sqlite3_vfs_register(vfs: Pointer, isDefault: number): number;
  sqlite3_status(op: number, current: Pointer, highest: Pointer, reset: number): number;
  /** The C library's allocator, whose memory SQLite does not count as its own. */
  malloc(bytes: number): Pointer;
  _emscripten_stack_restore(top: Pointer): void;
  sqlite3_malloc(bytes: number): Pointer;
  sqlite3_realloc64(pointer: Pointer, bytes: bigint): Pointer;
  sqlite3_free(pointer: Pointer): void;
  sqlite3changeset_apply_v2_strm(
    db: Pointer,
    input: Pointer,
    inputContext: Pointer,
    filter: Pointer,
    conflict: Pointer,
    context: Pointer,
    rebase: Pointer,
    rebaseLength: Pointer,
    flags: number,
  ): number;
  sqlite3changeset_op(
    change: Pointer,
    table: Pointer,
    columns: Pointer,
    operation: Pointer,
    indirect: Pointer,
  ): number;
  sqlite3changeset_pk(change: Pointer, key: Pointer, columns: Pointer): number;
  sqlite3changeset_old(change: Pointer, column: number, out: Pointer): number;
  sqlite3changeset_new(change: Pointer, column: number, out: Pointer): number;
  sqlite3changeset_conflict(change: Pointer, column: number, out: Pointer): number;
  sqlite3_value_type(value: Pointer): number;
  sqlite3_value_numeric_type(value: Pointer): number;
  sqlite3_value_int64(value: Pointer): bigint;
  sqlite3_value_double(value: Pointer): number;
  sqlite3_value_text(value: Pointer): Pointer;
  sqlite3_value_blob(value: Pointer): Pointer;
  sqlite3_value_bytes(value: Pointer): number;
  sqlite3_exec(db: Pointer, sql: Pointer, callback: Pointer, arg: Pointer, error: Pointer): number;
  sqlite3_create_function_v2(
    db: Pointer,
    name: Pointer,
    args: number,
    flags: number,
    context: Pointer,
    call: Pointer,
    step: Pointer,
    final: Pointer,
    destroy: Pointer,
  ): number;
  sqlite3_result_text(context: Pointer, text: Pointer, length: number, dtor: Pointer): void;
  sqlite3_result_blob(context: Pointer, blob: Pointer, length: number, dtor: Pointer): void;
  sqlite3_result_double(context: Pointer, value: number): void;
  sqlite3_result_error(context: Pointer, message: Pointer, length: number): void;
  sqlite3_result_error_code(context: Pointer, code: number): void;
  sqlite3_result_error_nomem(context: Pointer): void;
  sqlite3_result_error_toobig(context: Pointer): void;
  sqlite3_aggregate_context(context: Pointer, bytes: number): Pointer;
  sqlite3_context_db_handle(context: Pointer): Pointer;
  sqlite3_commit_hook(db: Pointer, hook: Pointer, data: Pointer): Pointer;
  sqlite3_preupdate_hook(db: Pointer, hook: Pointer, data: Pointer): Pointer;
  sqlite3_preupdate_count(db: Pointer): number;
  sqlite3_preupdate_old(db: Pointer, column: number, out: Pointer): number;
  sqlite3_preupdate_new(db: Pointer, column: number, out: Pointer): number;
  sqlite3_user_data(context: Pointer): Pointer;
  sqlite3_set_auxdata(context: Pointer, argument: number, data: Pointer, dtor: Pointer): void;
  sqlite3_column_value(stmt: Pointer, index: number): Pointer;
  sqlite3_create_module(db: Pointer, name: Pointer, module: Pointer, data: Pointer): number;
  sqlite3_declare_vtab(db: Pointer, sql: Pointer): number;
  /** The forms of the variadic `sqlite3_db_config`. */
  sqlite3__wasm_db_config_ip(db: Pointer, option: number, value: number, out: Pointer): number;
  sqlite3__wasm_db_config_pii(db: Pointer, option: number, at: Pointer, size: number, count: number): number;
  sqlite3__wasm_vtab_config(db: Pointer, option: number, value: number): number;
  sqlite3_create_collation_v2(
    db: Pointer,
    name: Pointer,
    flags: number,
    context: Pointer,
    compare: Pointer,
    destroy: Pointer,
  ): number;
}

/** SQL functions and virtual tables that are not part of SQLite. */
export interface Extension {
  /** Registers them with a connection. Returns false if memory has run out. A long call polls `mustStop`. */
  addTo(db: Pointer, mustStop: () => boolean): boolean;
  /** Throws if ALTER COLUMN has given a table a definition that the extension's indexes cannot serve. */
  verifyTable?(
    query: (sql: string, args?: readonly SqlValue[]) => SqlValue[][],
    schema: string,
    table: string,
  ): void;
}

/** `addTo` and `removeFrom` return false if a running statement prevents the change, and throw if memory has run out. */
export interface RemovableExtension {
  /** Counts the calls that have failed because of their arguments. */
  readonly failures: number;
  addTo(db: Pointer, mustStop: () => boolean): boolean;
  removeFrom(db: Pointer): boolean;
  forget(closedDb: Pointer): void;
}

/** The size of a scratch buffer that holds small strings and values, to avoid allocations. */
const SCRATCH_BYTES = 64 * 1024;
/**
 * The package's own C stack is too small for what SQLite's limits allow, such as long chains of triggers or
 * generated columns, and an overflow silently overwrites SQLite's static data. Unused pages take no memory.
 */
const STACK_BYTES = 4 * MIB;
const STACK_ALIGNMENT = 16;
const TRANSIENT: Pointer = -1;
const STATUS_MEMORY_USED = 0;
const DBCONFIG_DQS = { dml: 1013, ddl: 1014 } as const;
/** SQLite's heap limit, which stays below the 2 GiB maximum of its WebAssembly memory. */
export const MAX_HEAP_BYTES = 1.75 * GIB;

export class SqliteLibrary {
  readonly sqlite3: Sqlite3Static;
  readonly version: SqliteVersion;
  readonly c: SqliteExports;
  /** The thread's share of the process's memory budget, or null if this instance is not counted. */
  readonly share: MemoryShare | null;
  readonly scratch: Pointer;
  /** Space for the output parameters of C calls. */
  readonly out: Pointer;
  /** The destructor for memory from `allocate` that SQLite takes over. */
  readonly freeFunction: Pointer;
  /** What every connection of this instance must register, by the name of its feature. */
  readonly extensions = new Map<string, Extension>();
  /** The functions that give way to a schema which has other uses for their names (connection-functions.ts). */
  removable: RemovableExtension | null = null;
  /** The part of the heap that surplus statements take (statement-budget.ts). `share` does not count it. */
  surplusBytes = 0;
  readonly #memory: { readonly buffer: ArrayBuffer };
  readonly #codeNames = new Map<number, string>();
  #buffer: ArrayBuffer;
  #heap: Buffer;
  #view: DataView;

  private constructor(sqlite3: Sqlite3Static, share: MemoryShare | null) {
    this.share = share;
    this.sqlite3 = sqlite3;
    this.version = sqlite3.version.libVersionNumber;
    this.c = sqlite3.wasm.exports as SqliteExports;
    const stack = this.c.malloc(STACK_BYTES);
    assert(stack !== 0, "could not allocate SQLite's stack");
    this.c._emscripten_stack_restore(stack + STACK_BYTES - (stack % STACK_ALIGNMENT));
    this.#memory = (sqlite3.wasm as unknown as { readonly memory: { readonly buffer: ArrayBuffer } }).memory;
    this.#buffer = this.#memory.buffer;
    this.#heap = Buffer.from(this.#buffer);
    this.#view = new DataView(this.#buffer);
    this.scratch = this.allocate(SCRATCH_BYTES);
    this.out = this.allocate(16);
    this.freeFunction = sqlite3.capi.SQLITE_WASM_DEALLOC as unknown as Pointer;
  }

  /** Creates a SQLite instance. `build` is an already compiled module, or the version to compile. */
  static async load(
    build: SqliteModule | SqliteVersion = NEWEST_SQLITE,
    share: MemoryShare | null = null,
  ): Promise<SqliteLibrary> {
    const module = typeof build === 'number' ? await compileSqlite(build) : build;
    const loader = await buildOf(module.version).importLoader();
    const load = loader.default as (options: object) => Promise<Sqlite3Static>;
    let lib: SqliteLibrary | null = null;
    const mayGrowTo = (bytes: number): boolean => share?.growHeapTo(bytes - (lib?.surplusBytes ?? 0)) ?? true;
    lib = new SqliteLibrary(await load(loaderOptions(module, mayGrowTo)), share);
    assert(lib.version === module.version, 'the installed package has another version of SQLite');
    return lib;
  }

  /** The part of the heap that SQLite has allocated. */
  get usedBytes(): number {
    this.c.sqlite3_status(STATUS_MEMORY_USED, this.out, this.out + 4, 0);
    return this.pointer(this.out);
  }

  /** Registers `extensions` with a connection. Returns false if memory has run out. */
  addExtensions(db: Pointer, mustStop: () => boolean = () => false): boolean {
    return this.extensions.values().every((extension) => extension.addTo(db, mustStop));
  }

  /** Returns the error for a failed allocation, which names the limit that was reached. */
  outOfMemory(): TidemarkError {
    const budgetBytes = this.share?.limitBytes ?? Number.POSITIVE_INFINITY;
    const ofThread =
      budgetBytes > MAX_HEAP_BYTES ? `, and one volume can use ${sizeText(MAX_HEAP_BYTES)} of it` : '';
    const limit =
      this.share === null
        ? `SQLite can use ${sizeText(MAX_HEAP_BYTES)} in one thread`
        : `the SQL statements of this process share ${sizeText(budgetBytes)} (--sql-memory-bytes)${ofThread}`;
    return new TidemarkError('OVERLOADED', `out of memory: ${limit}`, {
      nextStep:
        'Retry when other large statements have ended, use smaller values, sorts and temporary tables, or raise the limit.',
    });
  }

  /** The whole WebAssembly memory. Do not keep the buffer across a call into SQLite. */
  get heap(): Buffer {
    this.#followGrowth();
    return this.#heap;
  }

  get view(): DataView {
    this.#followGrowth();
    return this.#view;
  }

  bytes(at: Pointer, length: number): Uint8Array {
    this.#followGrowth();
    return new Uint8Array(this.#buffer, at, length);
  }

  /** Growth detaches the old buffer, which empties its views. That is much cheaper to check than the memory's buffer. */
  #followGrowth(): void {
    if (this.#heap.length > 0) return;
    this.#buffer = this.#memory.buffer;
    this.#heap = Buffer.from(this.#buffer);
    this.#view = new DataView(this.#buffer);
  }

  allocate(bytes: number): Pointer {
    const pointer = this.c.sqlite3_malloc(bytes);
    if (pointer === 0) throw this.outOfMemory();
    return pointer;
  }

  /** Decodes a NUL-terminated string, or returns null for a null pointer. */
  string(at: Pointer): string | null {
    if (at === 0) return null;
    const { heap } = this;
    return heap.toString('utf8', at, heap.indexOf(0, at));
  }

  text(at: Pointer, length: number): string {
    return length === 0 ? '' : this.heap.toString('utf8', at, at + length);
  }

  /** Returns true if the NUL-terminated string at `at` equals `text`, which must be ASCII. */
  isText(at: Pointer, text: string): boolean {
    const { heap } = this;
    for (let i = 0; i < text.length; i += 1) if (heap[at + i] !== text.charCodeAt(i)) return false;
    return heap[at + text.length] === 0;
  }

  pointer(at: Pointer): Pointer {
    return this.view.getUint32(at, true);
  }

  /** Copies `text` into memory from sqlite3_malloc, which SQLite or the caller must free. */
  ownedString(text: string, length = Buffer.byteLength(text)): Pointer {
    const at = this.allocate(length + 1);
    this.heap.write(text, at, length, 'utf8');
    this.heap[at + length] = 0;
    return at;
  }

  /** Runs `use` with `text` as a NUL-terminated string that is valid only during the call. */
  withString<T>(text: string, use: (at: Pointer, length: number) => T): T {
    // A UTF-16 code unit takes at most three bytes.
    if (text.length * 3 < SCRATCH_BYTES) {
      const length = this.heap.write(text, this.scratch, SCRATCH_BYTES - 1, 'utf8');
      this.heap[this.scratch + length] = 0;
      return use(this.scratch, length);
    }
    const length = Buffer.byteLength(text);
    const at = this.ownedString(text, length);
    try {
      return use(at, length);
    } finally {
      this.c.sqlite3_free(at);
    }
  }

  bindText(stmt: Pointer, index: number, text: string): number {
    if (text.length * 3 < SCRATCH_BYTES) {
      const length = this.heap.write(text, this.scratch, SCRATCH_BYTES, 'utf8');
      return this.c.sqlite3_bind_text(stmt, index, this.scratch, length, TRANSIENT);
    }
    const length = Buffer.byteLength(text);
    return this.c.sqlite3_bind_text(stmt, index, this.ownedString(text, length), length, this.freeFunction);
  }

  bindTextBytes(stmt: Pointer, index: number, bytes: Uint8Array): number {
    const at = this.allocate(bytes.length);
    this.heap.set(bytes, at);
    return this.c.sqlite3_bind_text(stmt, index, at, bytes.length, this.freeFunction);
  }

  bindBlob(stmt: Pointer, index: number, blob: Uint8Array): number {
    if (blob.length === 0) return this.c.sqlite3_bind_zeroblob(stmt, index, 0);
    if (blob.length <= SCRATCH_BYTES) {
      this.heap.set(blob, this.scratch);
      return this.c.sqlite3_bind_blob(stmt, index, this.scratch, blob.length, TRANSIENT);
    }
    const at = this.allocate(blob.length);
    this.heap.set(blob, at);
    return this.c.sqlite3_bind_blob(stmt, index, at, blob.length, this.freeFunction);
  }

  /**
   * Turns a JavaScript function into a C function pointer. Pointers are never freed, so none may be
   * created per volume (handle/library-bindings.ts).
   */
  callback(signature: string, fn: (...args: never[]) => number): Pointer {
    return this.sqlite3.wasm.installFunction(signature, fn) as unknown as Pointer;
  }

  /** Sets whether a double-quoted word that names no column is text, as old schemas need. */
  allowQuotedStrings(db: Pointer, isAllowed: boolean): void {
    for (const option of Object.values(DBCONFIG_DQS))
      this.c.sqlite3__wasm_db_config_ip(db, option, isAllowed ? 1 : 0, 0);
  }

  /** Returns the name of a result code, such as `SQLITE_CONSTRAINT_UNIQUE` or `SQLITE_BUSY`. */
  codeName(code: number): string {
    return this.#codeNames.getOrInsertComputed(
      code,
      () => this.sqlite3.capi.sqlite3_js_rc_str(code) ?? `SQLITE_ERROR_${code}`,
    );
  }
}
