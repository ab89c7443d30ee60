/**
 * One call of a function: its arguments, and its share of the statement's time and memory.
 *
 * Text is held as a *byte string*, which has one character for each byte of its UTF-8. Such a string survives invalid
 * UTF-8, and is a copy, so it stays valid when SQLite's memory grows.
 */
import { KIB } from '../../../src/base/limits.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { argumentAt, resultValue, VALUE } from '../../engine/worker/sqlite/sql-values.ts';
import type { BuiltIns } from './built-ins.ts';

/** A string is a byte string, and becomes TEXT, as does a ResultBuffer. A number becomes a REAL. */
export type Result = null | bigint | number | string | ResultBuffer | Uint8Array;

export interface Definition {
  /** The names in lower case, separated by spaces. */
  readonly names: string;
  /** The numbers of arguments that it takes. */
  readonly counts: readonly number[];
  readonly isRandom?: boolean;
  /** Computes a scalar function, or adds a row to an aggregate. */
  readonly run: (call: Call) => Result;
  /** Computes an aggregate, and frees its state. */
  readonly finish?: (call: Call) => Result;
}

/** What the calls on one connection share. */
export interface FunctionCaller {
  readonly lib: SqliteLibrary;
  readonly database: Pointer;
  readonly builtIns: BuiltIns;
  /** Counts work in units of about one instruction, and throws if the statement must stop. */
  spend(steps: number): void;
}

export const ANY_COUNT = -1;
/** Its message is the statement's error. */
export class FunctionError extends Error {}
/** A function throws these to end with a NULL, and with SQLITE_TOOBIG. */
export const NULL_RESULT = new Error('the result is NULL');
export const TOO_BIG = new Error('the result is too big');

/** A call may use this much memory without asking the budget. */
const UNCOUNTED_BYTES = 256 * KIB;
const BYTES_PER_STEP = 16;
const LIMIT_LENGTH = 0;

export function scalar(names: string, counts: readonly number[], run: Definition['run']): Definition {
  return { names, counts, run };
}

export function untilNul(text: string): string {
  const end = text.indexOf('\0');
  return end < 0 ? text : text.slice(0, end);
}

export class Call {
  readonly caller: FunctionCaller;
  readonly context: Pointer;
  readonly count: number;
  readonly #values: Pointer;
  #usedBytes = 0;
  #countedBytes = 0;

  constructor(caller: FunctionCaller, context: Pointer, count: number, values: Pointer) {
    this.caller = caller;
    this.context = context;
    this.count = count;
    this.#values = values;
  }

  value(index: number): Pointer {
    return argumentAt(this.caller.lib, this.#values, index);
  }

  type(index: number): number {
    return this.caller.lib.c.sqlite3_value_type(this.value(index));
  }

  isNull(index: number): boolean {
    return this.type(index) === VALUE.NULL;
  }

  /** Returns an argument as a byte string. If it is NULL, so is the function's result. */
  bytes(index: number): string {
    if (this.isNull(index)) throw NULL_RESULT;
    const { lib } = this.caller;
    const length = lib.c.sqlite3_value_bytes(this.value(index));
    this.spend(length / BYTES_PER_STEP);
    // A function may make one copy without reserving it.
    this.reserve(2 * length);
    const at = lib.c.sqlite3_value_blob(this.value(index));
    if (at === 0 && length > 0) throw lib.outOfMemory();
    return lib.heap.toString('latin1', at, at + length);
  }

  /** Like `bytes`, but the text ends at its first NUL. */
  text(index: number): string {
    return untilNul(this.bytes(index));
  }

  /** As in SQLean, the argument must have the type INTEGER, and only its lower 32 bits count. */
  integer(index: number, what: string): number {
    if (this.type(index) !== VALUE.INTEGER)
      throw new FunctionError(`the ${what} must be an INTEGER: use CAST(… AS INTEGER)`);
    return Number(BigInt.asIntN(32, this.caller.lib.c.sqlite3_value_int64(this.value(index))));
  }

  /** Makes an argument the result, with its type, except that a blob becomes text. */
  unchanged(index: number): Result {
    if (this.type(index) === VALUE.BLOB) return this.bytes(index);
    resultValue(this.caller.lib, this.context, this.value(index));
    return null;
  }

  spend(steps: number): void {
    this.caller.spend(steps);
  }

  /** Counts memory outside SQLite's heap against the budget until the call ends. Call it before allocating. */
  reserve(bytes: number): void {
    this.#usedBytes += bytes;
    if (this.#usedBytes <= UNCOUNTED_BYTES) return;
    const { lib } = this.caller;
    if (lib.share?.growFiles(this.#usedBytes - this.#countedBytes) === false) throw lib.outOfMemory();
    this.#countedBytes = this.#usedBytes;
  }

  /** Returns a table of zeros, which counts against the budget. */
  integers(length: number): Int32Array {
    this.reserve(4 * length);
    return new Int32Array(length);
  }

  get maxResultBytes(): number {
    return this.caller.lib.c.sqlite3_limit(this.caller.database, LIMIT_LENGTH, -1);
  }

  end(): void {
    if (this.#countedBytes > 0) this.caller.lib.share?.releaseFiles(this.#countedBytes);
  }
}

const NO_BYTES = Buffer.alloc(0);
const FIRST_CAPACITY_BYTES = 64;

/** Collects a result, within the limit for a value's size and the memory budget. */
export class ResultBuffer {
  readonly #call: Call;
  #buffer = NO_BYTES;
  #length = 0;

  constructor(call: Call) {
    this.#call = call;
  }

  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  addByte(byte: number): this {
    const at = this.#extend(1);
    this.#buffer[at] = byte;
    return this;
  }

  /** Adds a byte string, `times` times. */
  add(text: string, times = 1): this {
    const at = this.#extend(text.length * times);
    if (this.#length > at + text.length) this.#buffer.fill(text, at, this.#length, 'latin1');
    else if (this.#length > at) this.#buffer.write(text, at, 'latin1');
    return this;
  }

  cutAtNul(): this {
    const end = this.bytes.indexOf(0);
    if (end >= 0) this.#length = end;
    return this;
  }

  /** Returns the position of the added bytes. */
  #extend(bytes: number): number {
    const at = this.#length;
    this.#call.spend(1 + bytes / BYTES_PER_STEP);
    if (at + bytes > this.#buffer.length) {
      const { maxResultBytes } = this.#call;
      if (at + bytes > maxResultBytes) throw TOO_BIG;
      const capacity = Math.min(maxResultBytes, Math.max(FIRST_CAPACITY_BYTES, at + bytes, 2 * at));
      this.#call.reserve(capacity - this.#buffer.length);
      const buffer = Buffer.allocUnsafe(capacity);
      this.#buffer.copy(buffer, 0, 0, at);
      this.#buffer = buffer;
    }
    this.#length += bytes;
    return at;
  }
}
