/**
 * Reads the two row counts that SQLite keeps only in a statement's registers: the rows that a plain `count(*)` has
 * counted, and those that CREATE TABLE AS has stored. SQLite has no getters for a program or its registers, so the
 * layout and the opcodes here are those of the pinned build. rows-read.test.ts fails for a build with others.
 */
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

/** Offsets in SQLite's structs `Vdbe`, `VdbeOp` and `Mem`. */
const STATEMENT = { registers: 88, program: 104, programLength: 108 };
const INSTRUCTION = { p2: 8, sizeBytes: 20 };
const REGISTER = { flags: 16, sizeBytes: 40 };
const FLAGS = { undefined: 0, integer: 4 };
const OPCODE = { yield: 12, makeRecord: 98, count: 99, close: 123, newRowid: 128 };

/** It is valid until SQLite compiles the statement again. */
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
