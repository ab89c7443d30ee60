/** Implements a table-valued function as an eponymous virtual table. See sqlite.org/vtab.html. */
import { CODE_NO_MEMORY } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

export interface TableCursor {
  /** Begins a scan. `values` has the arguments that the plan asked for. */
  start(plan: number, count: number, values: Pointer): void;
  next(): void;
  isAtEnd(): boolean;
  column(context: Pointer, column: number): void;
  rowid(): bigint;
  close?(): void;
}

/** What a statement asks of the table. */
export interface TableQuery {
  /** For each parameter, true if the statement gives it. */
  readonly given: readonly boolean[];
  /** The statement's ORDER BY, if it has exactly one term. */
  readonly order: { readonly column: number; readonly isDescending: boolean } | null;
}

export interface ScanPlan {
  readonly id: number;
  readonly cost: number;
  readonly rows: bigint;
  /** True if the rows will come in the query's order. */
  readonly isOrdered: boolean;
}

export interface TableFunctionDefinition {
  readonly declaration: string;
  /** The hidden columns, in the order of the function's parameters. */
  readonly parameters: readonly number[];
  plan(query: TableQuery): ScanPlan;
  open(database: Pointer): TableCursor;
  /** Converts anything that a method has thrown, because an exception must not unwind SQLite's stack. */
  failureOf(thrown: unknown): { readonly code: number; readonly message: string };
}

const EQUALS = 2;
const CODE_CONSTRAINT = 19;
const VTAB_INNOCUOUS = 2;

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
const INDEX_INFO = {
  count: 0,
  constraints: 4,
  orderCount: 8,
  order: 12,
  usage: 16,
  id: 20,
  isOrdered: 32,
  cost: 40,
  rows: 48,
} as const;
const CONSTRAINT = { bytes: 12, column: 0, operator: 4, isUsable: 5 } as const;
const ORDER = { column: 0, isDescending: 4 } as const;
const USAGE = { bytes: 8, argument: 0, isOmitted: 4 } as const;

/** The leading arguments of a method, all of which are pointers or integers. */
type Arguments = [number, number, number, number, number];

export class TableFunction {
  /** The `sqlite3_module*` to register. */
  readonly module: Pointer;
  readonly #lib: SqliteLibrary;
  readonly #definition: TableFunctionDefinition;
  readonly #cursors = new Map<Pointer, TableCursor>();
  #hasMethods = false;

  constructor(lib: SqliteLibrary, definition: TableFunctionDefinition) {
    this.#lib = lib;
    this.#definition = definition;
    this.module = this.#allocateZeros(MODULE.bytes);
    this.#define(MODULE.connect, 'i(ppippp)', (database, _data, _count, _values, out) =>
      this.#connect(database, out),
    );
  }

  /** Each callback compiles a small module, so all but `connect` wait until a statement uses the table. */
  #defineMethods(): void {
    const lib = this.#lib;
    const { c } = lib;
    const of = (cursor: Pointer): TableCursor => this.#cursors.get(cursor) as TableCursor;
    this.#define(MODULE.bestIndex, 'i(pp)', (_table, info) => this.#bestIndex(info));
    this.#define(MODULE.disconnect, 'i(p)', (table) => c.sqlite3_free(table));
    this.#define(MODULE.open, 'i(pp)', (table, out) => {
      const cursor = this.#allocateZeros(CURSOR.bytes);
      this.#cursors.set(cursor, this.#definition.open(lib.pointer(table + TABLE.database)));
      lib.view.setUint32(out, cursor, true);
    });
    this.#define(MODULE.close, 'i(p)', (cursor) => {
      of(cursor).close?.();
      this.#cursors.delete(cursor);
      c.sqlite3_free(cursor);
    });
    this.#define(MODULE.filter, 'i(pipip)', (cursor, plan, _planText, count, values) =>
      this.#reporting(cursor, () => of(cursor).start(plan, count, values)),
    );
    this.#define(MODULE.next, 'i(p)', (cursor) => this.#reporting(cursor, () => of(cursor).next()));
    this.#define(MODULE.eof, 'i(p)', (cursor) => Number(of(cursor).isAtEnd()));
    this.#define(MODULE.column, 'i(ppi)', (cursor, context, column) => of(cursor).column(context, column));
    this.#define(MODULE.rowid, 'i(pp)', (cursor, out) => lib.view.setBigInt64(out, of(cursor).rowid(), true));
    this.#hasMethods = true;
  }

  #connect(database: Pointer, out: Pointer): number {
    const lib = this.#lib;
    if (!this.#hasMethods) this.#defineMethods();
    // The library's scratch memory holds the statement that SQLite is preparing.
    const declaration = lib.ownedString(this.#definition.declaration);
    const code = lib.c.sqlite3_declare_vtab(database, declaration);
    lib.c.sqlite3_free(declaration);
    if (code !== 0) return code;
    lib.c.sqlite3__wasm_vtab_config(database, VTAB_INNOCUOUS, 0);
    const table = this.#allocateZeros(TABLE.bytes);
    lib.view.setUint32(table + TABLE.database, database, true);
    lib.view.setUint32(out, table, true);
    return 0;
  }

  /** Passes the arguments to `filter`, and rejects a join order in which one is not known yet. */
  #bestIndex(info: Pointer): number {
    const { view } = this.#lib;
    const constraints = view.getUint32(info + INDEX_INFO.constraints, true);
    const usage = view.getUint32(info + INDEX_INFO.usage, true);
    const all = Array.from({ length: view.getInt32(info + INDEX_INFO.count, true) }, (_, i) => i);
    const field = (i: number, offset: number): Pointer => constraints + i * CONSTRAINT.bytes + offset;
    const given: boolean[] = [];
    for (const column of this.#definition.parameters) {
      const candidates = all.filter(
        (i) =>
          view.getInt32(field(i, CONSTRAINT.column), true) === column &&
          view.getUint8(field(i, CONSTRAINT.operator)) === EQUALS,
      );
      given.push(candidates.length > 0);
      if (candidates.length === 0) continue;
      const usable = candidates.find((i) => view.getUint8(field(i, CONSTRAINT.isUsable)) !== 0);
      if (usable === undefined) return CODE_CONSTRAINT;
      view.setInt32(usage + usable * USAGE.bytes + USAGE.argument, given.filter(Boolean).length, true);
      view.setUint8(usage + usable * USAGE.bytes + USAGE.isOmitted, 1);
    }
    const term = view.getUint32(info + INDEX_INFO.order, true);
    const order =
      view.getInt32(info + INDEX_INFO.orderCount, true) === 1
        ? {
            column: view.getInt32(term + ORDER.column, true),
            isDescending: view.getUint8(term + ORDER.isDescending) !== 0,
          }
        : null;
    const { id, cost, rows, isOrdered } = this.#definition.plan({ given, order });
    view.setInt32(info + INDEX_INFO.id, id, true);
    view.setInt32(info + INDEX_INFO.isOrdered, Number(isOrdered), true);
    view.setFloat64(info + INDEX_INFO.cost, cost, true);
    view.setBigInt64(info + INDEX_INFO.rows, rows, true);
    return 0;
  }

  /** Runs `work`, and leaves the message of its error where SQLite looks for it. */
  #reporting(cursor: Pointer, work: () => void): number {
    const lib = this.#lib;
    try {
      work();
      return 0;
    } catch (thrown) {
      const { code, message } = this.#definition.failureOf(thrown);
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
        return this.#definition.failureOf(thrown).code;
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
