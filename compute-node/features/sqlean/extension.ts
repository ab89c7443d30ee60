/**
 * Adds SQLean's functions (docs/reference/functions.md) to the connections of one SQLite instance.
 *
 * Invariants
 * 1. No name is one that SQLite or Tidemark already defines, because an index may hold that function's results.
 * 2. A schema that SQLite can load without the functions stays readable (sqlite/connection-functions.ts).
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { foldName } from '../../engine/sql/names.ts';
import { CODE_NO_MEMORY, noMemory, rethrowTrap } from '../../engine/worker/sqlite/sql-errors.ts';
import type {
  Pointer,
  RemovableExtension,
  SqliteLibrary,
} from '../../engine/worker/sqlite/sqlite-library.ts';
import { BuiltIns } from './built-ins.ts';
import {
  Call,
  type Definition,
  type FunctionCaller,
  FunctionError,
  NULL_RESULT,
  type Result,
  ResultBuffer,
  TOO_BIG,
} from './call.ts';
import { DEFINITIONS, isSqleanName } from './catalog.ts';
import { SERIES_NAMES, seriesTable } from './series.ts';

/** SQLITE_UTF8 and SQLITE_INNOCUOUS, which lets a schema use a function. */
const FLAGS = 0x1 | 0x20_0000;
const DETERMINISTIC = 0x800;
const CODE_INTERRUPT = 9;
/** This takes about as long as the instructions between two calls of SQLite's progress handler. */
const STEPS_PER_CHECK = 5_000;
const INTERRUPTED = new Error('interrupted');
const MISSING = /(?:no such|unknown) (?:function|table): (?:main\.)?(\w+)(?:\(\))?$/;

/** Makes the functions available to the connections of `lib`. */
export function enableSqlean(lib: SqliteLibrary): void {
  lib.removable ??= new SqleanExtension(lib);
}

/** Returns the next step for SQLite's error message if it reports that one of the functions is missing. */
export function missingSqleanAdvice(message: string, lib: SqliteLibrary): string | null {
  if (lib.removable === null || !isSqleanName(foldName(MISSING.exec(message)?.[1] ?? ''))) return null;
  return "SQLean's functions are off while a table or an index calls another function with one of their names. Drop or rewrite that definition.";
}

class SqleanExtension implements RemovableExtension {
  failures = 0;
  readonly #builtIns: BuiltIns;
  /** The connections, by their `sqlite3*`. */
  readonly #callers = new Map<Pointer, FunctionCaller>();
  readonly #lib: SqliteLibrary;
  /** A function's user data is the position of its definition. */
  readonly #functions: readonly { name: Pointer; count: number; position: number }[];
  readonly #seriesNames: readonly Pointer[];
  readonly #series: Pointer;
  readonly #run: Pointer;
  readonly #finish: Pointer;

  constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#builtIns = new BuiltIns(lib);
    this.#functions = DEFINITIONS.flatMap(({ names, counts }, position) =>
      names.split(' ').flatMap((text) => {
        const name = lib.ownedString(text);
        return counts.map((count) => ({ name, count, position }));
      }),
    );
    this.#seriesNames = SERIES_NAMES.map((name) => lib.ownedString(name));
    this.#series = seriesTable(lib).module;
    this.#run = lib.callback('v(pip)', (context: Pointer, count: number, values: Pointer) =>
      this.#dispatch('run', context, count, values),
    );
    this.#finish = lib.callback('v(p)', (context: Pointer) => this.#dispatch('finish', context, 0, 0));
  }

  addTo(database: Pointer, mustStop: () => boolean): boolean {
    // The steps add up over calls, because many short calls take long too.
    let unchecked = 0;
    const spend = (steps: number): void => {
      unchecked += steps;
      if (unchecked < STEPS_PER_CHECK) return;
      unchecked = 0;
      if (mustStop()) throw INTERRUPTED;
    };
    this.#callers.set(database, { lib: this.#lib, database, builtIns: this.#builtIns, spend });
    return this.#set(database, true);
  }

  removeFrom(database: Pointer): boolean {
    return this.#set(database, false);
  }

  forget(database: Pointer): void {
    this.#callers.delete(database);
  }

  #set(database: Pointer, isDefined: boolean): boolean {
    const { c } = this.#lib;
    const run = isDefined ? this.#run : 0;
    const finish = isDefined ? this.#finish : 0;
    let code = 0;
    for (const { name, count, position } of this.#functions) {
      const definition = DEFINITIONS[position] as Definition;
      const flags = definition.isRandom === true ? FLAGS : FLAGS | DETERMINISTIC;
      code ||=
        definition.finish === undefined
          ? c.sqlite3_create_function_v2(database, name, count, flags, position, run, 0, 0, 0)
          : c.sqlite3_create_function_v2(database, name, count, FLAGS, position, 0, run, finish, 0);
    }
    for (const name of this.#seriesNames)
      code ||= c.sqlite3_create_module(database, name, isDefined ? this.#series : 0, 0);
    if (code === CODE_NO_MEMORY) throw noMemory(this.#lib);
    return code === 0;
  }

  #dispatch(method: 'run' | 'finish', context: Pointer, count: number, values: Pointer): number {
    const { c } = this.#lib;
    const caller = this.#callers.get(c.sqlite3_context_db_handle(context)) as FunctionCaller;
    const call = new Call(caller, context, count, values);
    // An exception must not unwind SQLite's stack.
    try {
      this.#answer(context, DEFINITIONS[c.sqlite3_user_data(context)]?.[method]?.(call) ?? null);
    } catch (thrown) {
      this.#fail(context, thrown);
    }
    call.end();
    return 0;
  }

  #answer(context: Pointer, result: Result): void {
    const lib = this.#lib;
    const { c } = lib;
    if (typeof result === 'bigint') c.sqlite3_result_int64(context, result);
    else if (typeof result === 'number') c.sqlite3_result_double(context, result);
    else if (result !== null) {
      const bytes = result instanceof ResultBuffer ? result.bytes : result;
      const at = lib.allocate(bytes.length + 1);
      if (typeof bytes === 'string') lib.heap.write(bytes, at, bytes.length, 'latin1');
      else lib.heap.set(bytes, at);
      const setResult = result instanceof Uint8Array ? c.sqlite3_result_blob : c.sqlite3_result_text;
      setResult(context, at, bytes.length, lib.freeFunction);
    }
  }

  #fail(context: Pointer, thrown: unknown): void {
    rethrowTrap(thrown);
    const lib = this.#lib;
    const { c } = lib;
    if (thrown === NULL_RESULT) return;
    if (thrown === INTERRUPTED) c.sqlite3_result_error_code(context, CODE_INTERRUPT);
    else if (thrown === TOO_BIG) c.sqlite3_result_error_toobig(context);
    else if (isTidemarkError(thrown, 'OVERLOADED')) c.sqlite3_result_error_nomem(context);
    else {
      this.failures += 1;
      const [name] = DEFINITIONS[c.sqlite3_user_data(context)]?.names.split(' ') ?? [];
      const message = `${name}(): ${thrown instanceof FunctionError ? thrown.message : String(thrown)}`;
      lib.withString(message, (at, length) => c.sqlite3_result_error(context, at, length));
    }
  }
}
