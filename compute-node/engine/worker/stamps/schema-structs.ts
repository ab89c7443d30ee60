/**
 * Reads and edits the schema that a connection has parsed, which SQLite keeps in private structs. It is the only way to
 * see or change a schema from within the authorizer, where no SQL may run. verify-structs.ts fails for a build with
 * another layout.
 *
 * Invariant: an edit leaves SQLite owning exactly the memory that it owned before, so it may drop the schema at any time.
 */
import { assert } from '../../../../src/base/assert.ts';
import type { Pointer, SqliteLibrary } from '../sqlite/sqlite-library.ts';

/** Offsets in SQLite's structs of these names. */
const CONNECTION = { databases: 16 };
const DB = { schema: 12 };
const SCHEMA = { cookie: 0, generation: 4, firstTable: 16, flags: 78 };
const HASH_ELEMENT = { next: 0, data: 8 };
const TABLE = { name: 0, columns: 4, indexes: 8, checks: 16, columnCount: 34, type: 43, defaults: 52 };
const COLUMN = { name: 0, affinity: 5, defaultNumber: 8, flags: 10, sizeBytes: 12 };
const INDEX = { name: 0, columns: 4, next: 20, condition: 36, keys: 40, keyCount: 50, planning: 56 };
const EXPR_LIST = { length: 0, items: 8, itemBytes: 16 };
const EXPR = { opcode: 0, token: 8, left: 12 };

const SCHEMA_LOADED = 1;
const ORDINARY_TABLE = 0;
const COLUMN_FLAG = { key: 0x01, virtual: 0x20, stored: 0x40 };
const EXPRESSION_KEY = -2;
const NO_QUERY = 1;
const TOKEN = { function: 172 };
/** A declared type for each of SQLite's affinities. */
const TYPES: Readonly<Record<string, string>> = { A: '', B: 'TEXT', C: 'NUMERIC', D: 'INTEGER', E: 'REAL' };

export interface ParsedColumn {
  readonly name: string;
  readonly isKey: boolean;
  readonly generated: 'virtual' | 'stored' | null;
  /** A type with the column's affinity. */
  readonly type: string;
  /** The DEFAULT's text, and the node that holds it. Null without one. */
  readonly initial: { readonly sql: string; readonly at: Pointer } | null;
}

export interface ParsedIndex {
  readonly name: string;
  readonly at: Pointer;
  readonly isPartial: boolean;
  /** The columns among its keys. */
  readonly columns: readonly ParsedColumn[];
  /** For each key that is an expression, the name of the function that it calls last, or null. */
  readonly expressions: readonly (string | null)[];
}

export interface ParsedTable {
  readonly name: string;
  readonly at: Pointer;
  readonly hasChecks: boolean;
  readonly columns: readonly ParsedColumn[];
  readonly indexes: readonly ParsedIndex[];
}

/** The schema of a connection's main database. What it returns is valid while `generation` stays the same. */
export class ParsedSchema {
  readonly #lib: SqliteLibrary;
  readonly #at: Pointer;

  constructor(lib: SqliteLibrary, database: Pointer) {
    this.#lib = lib;
    this.#at = lib.pointer(lib.pointer(database + CONNECTION.databases) + DB.schema);
  }

  get isLoaded(): boolean {
    return (this.#lib.view.getUint16(this.#at + SCHEMA.flags, true) & SCHEMA_LOADED) !== 0;
  }

  /** The schema cookie of the state that it describes. */
  get cookie(): number {
    return this.#lib.pointer(this.#at + SCHEMA.cookie);
  }

  /** It rises whenever SQLite drops the loaded schema. */
  get generation(): number {
    return this.#lib.pointer(this.#at + SCHEMA.generation);
  }

  /** Returns the tables that are neither views nor virtual. */
  tables(): ParsedTable[] {
    const lib = this.#lib;
    return this.#chain(this.#at + SCHEMA.firstTable, HASH_ELEMENT.next)
      .map((element) => lib.pointer(element + HASH_ELEMENT.data))
      .filter((at) => lib.view.getUint8(at + TABLE.type) === ORDINARY_TABLE)
      .map((at) => this.#table(at));
  }

  /** Returns the expression of a DEFAULT. SQLite never frees it by itself, because it is part of a larger allocation. */
  expressionOf(initial: Pointer): Pointer {
    return this.#lib.pointer(initial + EXPR.left);
  }

  /** Gives a DEFAULT the `expressionOf` another, which must outlive this schema. Its text stays. */
  replaceDefault(initial: Pointer, expression: Pointer): void {
    this.#put(initial + EXPR.left, expression);
  }

  /**
   * Keeps the planner from an index, or admits it again. Some shortcuts ignore the flag for that, but all of them avoid a
   * partial index. So the index also gets the condition `never`, which is an `expressionOf`.
   */
  setHidden({ at, isPartial }: ParsedIndex, isHidden: boolean, never: Pointer): void {
    const { view } = this.#lib;
    const flags = view.getUint8(at + INDEX.planning);
    view.setUint8(at + INDEX.planning, isHidden ? flags | NO_QUERY : flags & ~NO_QUERY);
    if (!isPartial) this.#put(at + INDEX.condition, isHidden ? never : 0);
  }

  /** Runs `work`, whose statements do not maintain these indexes of the table. It must not change the schema. */
  withoutIndexes(table: ParsedTable, left: readonly ParsedIndex[], work: () => void): void {
    const { generation } = this;
    const all = this.#chain(table.at + TABLE.indexes, INDEX.next);
    this.#link(
      table,
      all.filter((at) => !left.some((index) => index.at === at)),
    );
    try {
      work();
    } finally {
      // After a failure of storage, SQLite may have dropped the schema. A few hundred bytes are then lost.
      if (this.generation === generation) this.#link(table, all);
    }
  }

  #table(at: Pointer): ParsedTable {
    const lib = this.#lib;
    const first = lib.pointer(at + TABLE.columns);
    const columns = Array.from({ length: lib.view.getInt16(at + TABLE.columnCount, true) }, (_, i) =>
      this.#column(first + i * COLUMN.sizeBytes, lib.pointer(at + TABLE.defaults)),
    );
    return {
      name: this.#text(at + TABLE.name),
      at,
      hasChecks: lib.pointer(at + TABLE.checks) !== 0,
      columns,
      indexes: this.#chain(at + TABLE.indexes, INDEX.next).map((index) => this.#index(index, columns)),
    };
  }

  #column(at: Pointer, defaults: Pointer): ParsedColumn {
    const { view } = this.#lib;
    const flags = view.getUint16(at + COLUMN.flags, true);
    const generated = flags & COLUMN_FLAG.virtual ? 'virtual' : flags & COLUMN_FLAG.stored ? 'stored' : null;
    const number = view.getUint16(at + COLUMN.defaultNumber, true);
    // The same list has the expressions of generated columns.
    const initial = number === 0 || generated !== null ? 0 : this.#item(defaults, number - 1);
    return {
      name: this.#text(at + COLUMN.name),
      isKey: (flags & COLUMN_FLAG.key) !== 0,
      generated,
      type: TYPES[String.fromCharCode(view.getUint8(at + COLUMN.affinity))] ?? '',
      initial: initial === 0 ? null : { sql: this.#text(initial + EXPR.token), at: initial },
    };
  }

  #index(at: Pointer, ofTable: readonly ParsedColumn[]): ParsedIndex {
    const lib = this.#lib;
    const keys = Array.from({ length: lib.view.getUint16(at + INDEX.keyCount, true) }, (_, i) =>
      lib.view.getInt16(lib.pointer(at + INDEX.columns) + i * Int16Array.BYTES_PER_ELEMENT, true),
    );
    const calledBy = (expression: Pointer): string | null =>
      lib.view.getUint8(expression + EXPR.opcode) === TOKEN.function
        ? this.#text(expression + EXPR.token)
        : null;
    return {
      name: this.#text(at + INDEX.name),
      at,
      isPartial: lib.pointer(at + INDEX.condition) !== 0,
      columns: keys.flatMap((key) => ofTable[key] ?? []),
      expressions: keys.flatMap((key, i) =>
        key === EXPRESSION_KEY ? [calledBy(this.#item(lib.pointer(at + INDEX.keys), i))] : [],
      ),
    };
  }

  #item(list: Pointer, place: number): Pointer {
    assert(place < this.#lib.pointer(list + EXPR_LIST.length), "a list of SQLite's schema is too short");
    return this.#lib.pointer(list + EXPR_LIST.items + place * EXPR_LIST.itemBytes);
  }

  #chain(head: Pointer, nextOffset: number): Pointer[] {
    const all: Pointer[] = [];
    for (let at = this.#lib.pointer(head); at !== 0; at = this.#lib.pointer(at + nextOffset)) all.push(at);
    return all;
  }

  #link(table: ParsedTable, indexes: readonly Pointer[]): void {
    this.#put(table.at + TABLE.indexes, indexes[0] ?? 0);
    for (const [i, at] of indexes.entries()) this.#put(at + INDEX.next, indexes[i + 1] ?? 0);
  }

  #text(field: Pointer): string {
    return this.#lib.string(this.#lib.pointer(field)) ?? '';
  }

  #put(field: Pointer, value: Pointer): void {
    this.#lib.view.setUint32(field, value, true);
  }
}
