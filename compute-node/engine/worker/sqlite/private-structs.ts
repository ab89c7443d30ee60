/**
 * The code that touches SQLite's private structs, apart from those of a schema (stamps/schema-structs.ts).
 * Where it can, it locates a field by searching for distinctive values. `verifyStatementStructs` tries the fixed offsets.
 * So another layout fails an assertion instead of giving wrong values.
 */
import { assert } from '../../../../src/base/assert.ts';
import { MIB } from '../../../../src/base/limits.ts';
import type { Changes } from '../../client-memory.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';
import { buildOf } from '../../wasm/sqlite-builds.ts';

const OPEN_READWRITE_CREATE = 0x6;
/** Upper bounds on the sizes of the structs. */
const CONNECTION_BYTES = 2_048;
const STATEMENT_BYTES = 320;

const INTEGER_BYTES = 8;
/** The row counts of the two probe statements. */
const FIRST_ROWS = 3;
const SECOND_ROWS = 41;

/**
 * Reads and sets changes() and total_changes(), two adjacent fields of a connection. Like last_insert_rowid(), they
 * belong to the client that is using the connection, but SQLite has no setters for them.
 */
export class ChangeCounts {
  readonly #lib: SqliteLibrary;
  /** The offset of the last statement's change count in the struct. The total follows it. */
  readonly #offset: number;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const { c } = lib;
    const db = openProbe(lib);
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
    for (let offset = 0; offset < CONNECTION_BYTES; offset += INTEGER_BYTES) {
      const there = this.#at(db + offset);
      if (there.last === last && there.total === total) offsets.push(offset);
    }
    return offsets;
  }
}

/**
 * Switches whether a double-quoted word that names no column is text. These are two bits of a connection's flags.
 * SQLite's own setter would make it compile all of the connection's statements again.
 */
export class QuotedStringsSwitch {
  readonly #lib: SqliteLibrary;
  readonly #offset: number;
  readonly #bits: number;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const db = openProbe(lib);
    const wordsWith = (isAllowed: boolean): Int32Array => {
      lib.allowQuotedStrings(db, isAllowed);
      return new Int32Array(Uint8Array.from(lib.heap.subarray(db, db + CONNECTION_BYTES)).buffer);
    };
    const off = wordsWith(false);
    const changed = wordsWith(true).map((word, i) => word ^ (off[i] as number));
    lib.c.sqlite3_close_v2(db);
    const index = changed.findIndex((bits) => bits !== 0);
    assert(
      index >= 0 && index === changed.findLastIndex((bits) => bits !== 0),
      'could not locate the flags of a connection in this build of SQLite',
    );
    this.#offset = index * Int32Array.BYTES_PER_ELEMENT;
    this.#bits = changed[index] as number;
  }

  /** Returns whether it was on. */
  set(db: Pointer, isOn: boolean): boolean {
    const { view } = this.#lib;
    const flags = view.getInt32(db + this.#offset, true);
    view.setInt32(db + this.#offset, isOn ? flags | this.#bits : flags & ~this.#bits, true);
    return (flags & this.#bits) !== 0;
  }
}

/** An unlikely limit, in bytes, and an upper bound on the size of SQLite's static data. */
const PROBED_LIMIT = 0x6543_2108;
const STATIC_BYTES = 2 * MIB;

/**
 * Sets the hard limit on SQLite's heap, and the soft limit in the field before it. The build does not export the
 * setter, and the PRAGMA can only lower the limit.
 */
export class HeapLimit {
  readonly #lib: SqliteLibrary;
  readonly #at: Pointer;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const { c } = lib;
    const db = openProbe(lib);
    lib.withString(`PRAGMA hard_heap_limit=${PROBED_LIMIT}`, (sql) => c.sqlite3_exec(db, sql, 0, 0, 0));
    c.sqlite3_close_v2(db);
    const both = Buffer.from(BigInt64Array.of(BigInt(PROBED_LIMIT), BigInt(PROBED_LIMIT)).buffer);
    const data = lib.heap.subarray(0, STATIC_BYTES);
    this.#at = data.indexOf(both);
    assert(
      this.#at > 0 && data.lastIndexOf(both) === this.#at,
      'could not locate the heap limit in this build of SQLite',
    );
    this.set(0);
  }

  /** With 0, there is no limit. */
  set(bytes: number): void {
    const { view } = this.#lib;
    view.setUint32(this.#at, bytes, true);
    view.setUint32(this.#at + INTEGER_BYTES, bytes, true);
  }
}

const MASK_BYTES = 4;
const PROBE = 'SELECT 1 FROM sqlite_schema WHERE rootpage = ?23 ORDER BY name LIMIT ?29';

export interface Masks {
  /** The parameters that the planner has looked at. */
  readonly seen: number;
  /** Those of which it has only asked whether they are the integer 0 or 1. */
  readonly seenAsFlags: number;
}

/** Returns the bit of the parameter at `position` (from 0). All from the 32nd on share one. */
export function bitOf(position: number): number {
  return 1 << Math.min(position, 31);
}

/**
 * Finds out which parameters SQLite has looked at while it compiled a statement. It records them in two adjacent
 * fields of the statement, `expmask` and `smimask`, for which it has no getters.
 */
export class PlanMasks {
  readonly #lib: SqliteLibrary;
  readonly #offset: number;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    const { c } = lib;
    const database = openProbe(lib);
    lib.withString(PROBE, (sql) => c.sqlite3_prepare_v3(database, sql, -1, 0, lib.out, 0));
    const statement = lib.pointer(lib.out);
    const found: number[] = [];
    for (let offset = 0; offset < STATEMENT_BYTES; offset += MASK_BYTES) {
      const { seen, seenAsFlags } = this.#at(statement + offset);
      if (seen === (bitOf(22) | bitOf(28)) && seenAsFlags === bitOf(22)) found.push(offset);
    }
    c.sqlite3_finalize(statement);
    c.sqlite3_close_v2(database);
    assert(found.length === 1, "could not locate the planner's masks in this build of SQLite");
    this.#offset = found[0] as number;
  }

  /** Returns the masks and clears them. From then on, no binding makes SQLite compile the statement again. */
  take(statement: Pointer): Masks {
    const at = statement + this.#offset;
    const masks = this.#at(at);
    this.#lib.view.setBigInt64(at, 0n, true);
    return masks;
  }

  /** Makes SQLite compile the statement again at its next step. It also clears the bindings. */
  expire(statement: Pointer): void {
    this.#lib.view.setInt32(statement + this.#offset, 1, true);
    this.#lib.c.sqlite3_clear_bindings(statement);
    this.take(statement);
  }

  #at(pointer: Pointer): Masks {
    const { view } = this.#lib;
    return { seen: view.getInt32(pointer, true), seenAsFlags: view.getInt32(pointer + MASK_BYTES, true) };
  }
}

/** Offsets in SQLite's structs `Vdbe`, `VdbeOp` and `Mem`. */
const STATEMENT = { registers: 88, program: 104, programLength: 108, parameterNames: 128 };
const INSTRUCTION = { p2: 8, sizeBytes: 20 };
const REGISTER = { flags: 16, sizeBytes: 40 };
const FLAGS = { undefined: 0, integer: 4 };
const OPCODE = { yield: 12, makeRecord: 98, count: 99, close: 123, newRowid: 128 };

/**
 * Reads the two row counts that SQLite keeps only in a statement's registers: the rows that a plain `count(*)` has
 * counted, and those that CREATE TABLE AS has stored. SQLite has no getters for a program or its registers, so the
 * layout and the opcodes here are those of the pinned build. rows-read.test.ts fails for a build with others.
 * An instance is valid until SQLite compiles the statement again.
 */
export class RegisterCounts {
  readonly #lib: SqliteLibrary;
  readonly #counted: Pointer[] = [];
  /** The register with the last rowid of the new table, whose rowids begin at 1. */
  readonly #stored: Pointer | null = null;
  /** SQLite does not initialize the number in a register, and keeps it when it marks the register as undefined. */
  #isInitialized = false;

  constructor(lib: SqliteLibrary, statement: Pointer, changesSchema: boolean) {
    this.#lib = lib;
    const { view } = lib;
    const registers = lib.pointer(statement + STATEMENT.registers);
    const program = lib.pointer(statement + STATEMENT.program);
    const length = view.getInt32(statement + STATEMENT.programLength, true);
    const opcodeAt = (i: number): number => view.getUint8(program + i * INSTRUCTION.sizeBytes);
    const outputOf = (i: number): Pointer =>
      registers +
      view.getInt32(program + i * INSTRUCTION.sizeBytes + INSTRUCTION.p2, true) * REGISTER.sizeBytes;
    for (let i = 0; i + 2 < length; i += 1) {
      const opcode = opcodeAt(i);
      if (opcode === OPCODE.count && opcodeAt(i + 1) === OPCODE.close) this.#counted.push(outputOf(i));
      if (!changesSchema || opcode !== OPCODE.yield) continue;
      // The loop that fills the table follows those of its query.
      if (opcodeAt(i + 1) === OPCODE.makeRecord && opcodeAt(i + 2) === OPCODE.newRowid)
        this.#stored = outputOf(i + 2);
    }
  }

  get rowsCounted(): number {
    let rows = 0;
    for (const register of this.#counted) rows += this.#numberIn(register);
    return rows;
  }

  get rowsStored(): number {
    return this.#stored === null ? 0 : this.#numberIn(this.#stored);
  }

  /** False for most statements, which need no `clear`. */
  get hasAny(): boolean {
    return this.#counted.length > 0 || this.#stored !== null;
  }

  /** Call it between runs, because a run may skip a count. */
  clear(): void {
    for (const register of this.#counted.concat(this.#stored ?? []))
      this.#lib.view.setBigInt64(register, 0n, true);
    this.#isInitialized = true;
  }

  #numberIn(register: Pointer): number {
    const { view } = this.#lib;
    const flags = view.getUint16(register + REGISTER.flags, true);
    const hasNumber = (flags & FLAGS.integer) !== 0 || (flags === FLAGS.undefined && this.#isInitialized);
    const rows = hasNumber ? Number(view.getBigInt64(register, true)) : 0;
    // The bits of a real number are no count.
    return Number.isSafeInteger(rows) && rows > 0 ? rows : 0;
  }
}

/**
 * Returns the names of a statement's parameters by index − 1. SQLite's getter searches its whole list for each name.
 * The list has two words, of which the second is its length, and then entries of an index, a length and a name.
 * parameter-names.test.ts fails for a build with another layout.
 */
export function parameterNamesOf(lib: SqliteLibrary, statement: Pointer): (string | null)[] {
  const names = new Array<string | null>(lib.c.sqlite3_bind_parameter_count(statement)).fill(null);
  const list = lib.pointer(statement + STATEMENT.parameterNames);
  const at = (word: number): Pointer => list + word * Int32Array.BYTES_PER_ELEMENT;
  const length = list === 0 ? 0 : lib.pointer(at(1));
  for (let word = 2; word < length; word += lib.pointer(at(word + 1)))
    names[lib.pointer(at(word)) - 1] ??= lib.string(at(word + 2));
  return names;
}

/** Offsets in SQLite's struct `Parse`. */
const PARSER = { prepareFlags: 22, text: 256 };
/** SQLITE_PREPARE_PERSISTENT, and SQLITE_PREPARE_NO_VTAB, which virtual tables add to it. */
const PREPARE = { persistent: 1, noVirtualTables: 4 };

/**
 * Returns the statement that SQLite is compiling, with any text that follows it. Call it from the authorizer.
 * `isOfEngine` is true for the flags with which a handle prepares statements. raw-index-reads.test.ts fails for a build
 * with another layout.
 */
export function compiledStatementOf(
  lib: SqliteLibrary,
  database: Pointer,
): { readonly sql: string; readonly isOfEngine: boolean } {
  const parser = lib.pointer(database + buildOf(lib.version).parserAt);
  const flags = lib.view.getUint8(parser + PARSER.prepareFlags);
  return {
    sql: lib.string(lib.pointer(parser + PARSER.text)) ?? '',
    isOfEngine: (flags & (PREPARE.persistent | PREPARE.noVirtualTables)) === PREPARE.persistent,
  };
}

/** Fails unless the fixed offsets and opcodes of this file fit the build. */
export function verifyStatementStructs(lib: SqliteLibrary): void {
  const { c } = lib;
  const database = openProbe(lib);
  const fits = (isRight: boolean): void =>
    assert(isRight, 'could not locate the parts of a statement in this build of SQLite');
  let compiled = { sql: '', isOfEngine: false };
  const authorizer = lib.callback('i(piippp)', () => {
    compiled = compiledStatementOf(lib, database);
    return 0;
  });
  const run = (sql: string, inspect: (statement: Pointer) => boolean): void => {
    lib.withString(sql, (at) => c.sqlite3_prepare_v3(database, at, -1, PREPARE.persistent, lib.out, 0));
    const statement = lib.pointer(lib.out);
    fits(inspect(statement));
    c.sqlite3_finalize(statement);
  };
  const countsOf = (statement: Pointer): RegisterCounts => {
    const counts = new RegisterCounts(lib, statement, true);
    counts.clear();
    c.sqlite3_step(statement);
    return counts;
  };
  run('CREATE TABLE t AS VALUES (1), (2), (3)', (at) => countsOf(at).rowsStored === 3);
  run('SELECT count(*) FROM t', (at) => countsOf(at).rowsCounted === 3);
  c.sqlite3_set_authorizer(database, authorizer, 0);
  run('SELECT :a, ?, @b', (at) => parameterNamesOf(lib, at).join() === ':a,,@b');
  fits(compiled.isOfEngine && compiled.sql === 'SELECT :a, ?, @b');
  const flags = PREPARE.persistent | PREPARE.noVirtualTables;
  lib.withString('SELECT 1', (at) => c.sqlite3_prepare_v3(database, at, -1, flags, lib.out, 0));
  c.sqlite3_finalize(lib.pointer(lib.out));
  fits(!compiled.isOfEngine);
  c.sqlite3_close_v2(database);
}

/** Opens an empty database in memory. The caller must close it. */
function openProbe(lib: SqliteLibrary): Pointer {
  lib.withString(':memory:', (name) => lib.c.sqlite3_open_v2(name, lib.out, OPEN_READWRITE_CREATE, 0));
  return lib.pointer(lib.out);
}
