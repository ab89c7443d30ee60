/** Defines libSQL's `regexp(pattern, text)`, which the REGEXP operator calls, and `regexpi`, which ignores case. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { KIB } from '../../../src/base/limits.ts';
import { isMatch } from './match.ts';
import { compilePattern, type Instruction, PatternError } from './pattern.ts';
import { rethrowTrap } from '../../engine/worker/sqlite/sql-errors.ts';
import type { Extension, Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';

/** SQLITE_UTF8, SQLITE_DETERMINISTIC and SQLITE_INNOCUOUS, so that a schema can use the functions. */
const FLAGS = 0x1 | 0x800 | 0x20_0000;
const TYPE_NULL = 5;
const CODE_INTERRUPT = 9;
const NAMES = ['regexp', 'regexpi'];
/** SQLite has about the same limit for LIKE. */
const MAX_PATTERN_LENGTH = 48 * KIB;
const MAX_CACHED_PATTERNS = 16;
/** This takes about as long as the instructions between two calls of SQLite's progress handler. */
const STEPS_PER_CHECK = 5_000;
const INTERRUPTED = new Error('interrupted');

/** Makes the functions available to the connections of `lib`. */
export function enableRegexp(lib: SqliteLibrary): void {
  lib.extensions.getOrInsertComputed('regexp', () => new RegexpFunctions(lib));
}

class RegexpFunctions implements Extension {
  readonly #lib: SqliteLibrary;
  readonly #call: Pointer;
  readonly #destroy: Pointer;
  /** What each defined function needs, by its user data. */
  readonly #definitions = new Map<number, { readonly ignoresCase: boolean; mustStop(): boolean }>();
  readonly #programs = new Map<string, readonly Instruction[]>();
  #lastId = 0;
  /** The steps since the last check. They add up over calls, because many short searches take long too. */
  #steps = 0;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#call = lib.callback('v(pip)', (context: Pointer, _count: number, values: Pointer) => {
      // An exception must not unwind SQLite's stack.
      try {
        this.#evaluate(context, values);
      } catch (thrown) {
        this.#fail(context, thrown);
      }
      return 0;
    });
    this.#destroy = lib.callback('v(p)', (id: number) => Number(this.#definitions.delete(id)));
  }

  addTo(database: Pointer, mustStop: () => boolean): boolean {
    const lib = this.#lib;
    return NAMES.every((name) => {
      const id = ++this.#lastId;
      this.#definitions.set(id, { ignoresCase: name === 'regexpi', mustStop });
      const define = (at: Pointer): number =>
        lib.c.sqlite3_create_function_v2(database, at, 2, FLAGS, id, this.#call, 0, 0, this.#destroy);
      return lib.withString(name, define) === 0;
    });
  }

  #evaluate(context: Pointer, values: Pointer): void {
    const { c } = this.#lib;
    const definition = this.#definitions.get(c.sqlite3_user_data(context));
    const pattern = this.#textOf(values, 0);
    if (definition === undefined || pattern === null) return;
    const { ignoresCase, mustStop } = definition;
    const program = this.#programOf(pattern, ignoresCase);
    const text = this.#textOf(values, 1);
    if (text === null) return;
    const spend = (steps: number): void => {
      this.#steps += steps;
      if (this.#steps < STEPS_PER_CHECK) return;
      this.#steps = 0;
      if (mustStop()) throw INTERRUPTED;
    };
    c.sqlite3_result_int64(context, isMatch(program, text, ignoresCase, spend) ? 1n : 0n);
  }

  #programOf(pattern: string, ignoresCase: boolean): readonly Instruction[] {
    if (pattern.length > MAX_PATTERN_LENGTH)
      throw new PatternError(`REGEXP pattern is longer than ${MAX_PATTERN_LENGTH} characters`);
    const key = `${ignoresCase ? 'i' : ' '}${pattern}`;
    const known = this.#programs.get(key);
    if (known !== undefined) return known;
    const program = compilePattern(pattern, ignoresCase);
    this.#steps += pattern.length + program.length;
    if (this.#programs.size >= MAX_CACHED_PATTERNS) this.#programs.clear();
    this.#programs.set(key, program);
    return program;
  }

  /** As in libSQL, the text ends at its first NUL. */
  #textOf(values: Pointer, index: number): string | null {
    const lib = this.#lib;
    const value = lib.pointer(values + 4 * index);
    if (lib.c.sqlite3_value_type(value) === TYPE_NULL) return null;
    const text = lib.string(lib.c.sqlite3_value_text(value));
    if (text === null) throw lib.outOfMemory();
    return text;
  }

  #fail(context: Pointer, thrown: unknown): void {
    rethrowTrap(thrown);
    const lib = this.#lib;
    if (thrown === INTERRUPTED) lib.c.sqlite3_result_error_code(context, CODE_INTERRUPT);
    else if (isTidemarkError(thrown, 'OVERLOADED')) lib.c.sqlite3_result_error_nomem(context);
    else {
      const message = thrown instanceof PatternError ? thrown.message : `REGEXP: ${String(thrown)}`;
      lib.withString(message, (at, length) => lib.c.sqlite3_result_error(context, at, length));
    }
  }
}
