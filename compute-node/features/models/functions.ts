/**
 * Defines `model_embed` and `model_complete` in SQLite, and passes their calls to the handle's current pass.
 *
 * Invariants
 * 1. SQLite's commit hook turns the commit of a provisional pass into a rollback, so no statement can store
 *    a placeholder.
 * 2. The functions are DIRECTONLY, so a stored schema cannot call them. Temporary triggers and views bypass
 *    that flag, but a call outside a pass fails, and only clients' statements have passes.
 */
import { sizeText } from '../../../src/base/limits.ts';
import { SqlFailure } from '../../engine/api.ts';
import type { ModelResult } from './calls.ts';
import type { SqlHandle } from '../../engine/worker/handle/sql-handle.ts';
import { failure, noMemory } from '../../engine/worker/sqlite/sql-errors.ts';
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { argumentAt, resultBlob, resultError, textOf, VALUE } from '../../engine/worker/sqlite/sql-values.ts';
import { MAX_INPUT_BYTES, type ModelFunction, type ModelPass } from './pass.ts';

/**
 * SQLITE_UTF8, SQLITE_DETERMINISTIC and SQLITE_DIRECTONLY. Within a pass an input has one result, so SQLite
 * may evaluate a call with constant arguments once instead of for every row.
 */
const FUNCTION_FLAGS = 0x1 | 0x800 | 0x8_0000;
const NAMES: readonly ModelFunction[] = ['model_embed', 'model_complete'];

export const IN_INTERACTIVE_TRANSACTION = failure(
  'SQLITE_ERROR',
  'cannot call a model in an interactive transaction, which would keep its locks while the model responds; call the model before the transaction and pass the result as an argument, or send the whole transaction as one batch',
);
const NOT_DIRECT = failure(
  'SQLITE_ERROR',
  "cannot call a model from a trigger or a view; call it in the text of the client's statement",
);

const instances = new WeakMap<SqliteLibrary, ModelFunctions>();

export class ModelFunctions {
  readonly #lib: SqliteLibrary;
  readonly #functions: readonly (readonly [ModelFunction, Pointer])[];
  readonly #commitHook: Pointer;
  readonly #defined = new WeakSet<SqlHandle>();
  /** The running passes, by their handle's `sqlite3*` pointer. */
  readonly #running = new Map<Pointer, { readonly handle: SqlHandle; readonly pass: ModelPass }>();

  private constructor(lib: SqliteLibrary) {
    this.#lib = lib;
    this.#functions = NAMES.map((name) => [
      name,
      lib.callback('v(pip)', (context: Pointer, _count: number, values: Pointer) => {
        this.#call(name, context, values);
        return 0;
      }),
    ]);
    this.#commitHook = lib.callback('i(p)', (database: Pointer) =>
      this.#running.get(database)?.pass.isProvisional === true ? 1 : 0,
    );
  }

  /** Defines the functions on a handle that lacks them. Throws if memory has run out. */
  static on(handle: SqlHandle): ModelFunctions {
    const { library } = handle;
    const functions = instances.get(library) ?? new ModelFunctions(library);
    if (functions.#defined.has(handle)) return functions;
    instances.set(library, functions);
    functions.#define(handle);
    return functions;
  }

  /** Makes `pass` answer the handle's calls until `end`. */
  begin(handle: SqlHandle, pass: ModelPass): void {
    const { database } = handle;
    this.#running.set(database, { handle, pass });
    this.#lib.c.sqlite3_commit_hook(database, this.#commitHook, database);
  }

  end({ database }: SqlHandle): void {
    this.#lib.c.sqlite3_commit_hook(database, 0, 0);
    this.#running.delete(database);
  }

  #define(handle: SqlHandle): void {
    const lib = this.#lib;
    const { database } = handle;
    for (const [name, call] of this.#functions) {
      const code = lib.withString(name, (at) =>
        lib.c.sqlite3_create_function_v2(database, at, 2, FUNCTION_FLAGS, database, call, 0, 0, 0),
      );
      if (code !== 0) throw noMemory(lib);
    }
    this.#defined.add(handle);
  }

  #call(name: ModelFunction, context: Pointer, values: Pointer): void {
    const lib = this.#lib;
    const database = lib.c.sqlite3_user_data(context);
    const running = this.#running.get(database);
    try {
      if (running === undefined)
        throw lib.c.sqlite3_get_autocommit(database) === 0 ? IN_INTERACTIVE_TRANSACTION : NOT_DIRECT;
      const model = textOf(lib, argumentAt(lib, values, 0));
      const result = running.pass.call(name, model, inputOf(lib, name, argumentAt(lib, values, 1)));
      if (result !== null) setResult(lib, context, result);
    } catch (thrown) {
      if (thrown instanceof SqlFailure) running?.handle.noteFunctionFailure(thrown);
      resultError(lib, context, thrown);
    }
  }
}

function inputOf(lib: SqliteLibrary, name: ModelFunction, value: Pointer): string | null {
  const type = lib.c.sqlite3_value_type(value);
  if (type === VALUE.NULL) return null;
  if (type === VALUE.BLOB) throw failure('SQLITE_ERROR', `the input of ${name}() must be text, not a blob`);
  const at = lib.c.sqlite3_value_text(value);
  if (at === 0) throw noMemory(lib);
  const length = lib.c.sqlite3_value_bytes(value);
  if (length <= MAX_INPUT_BYTES) return lib.heap.toString('utf8', at, at + length);
  throw failure('TOO_LARGE', `an input of ${name}() exceeds the limit of ${sizeText(MAX_INPUT_BYTES)}`, {
    nextStep: 'Split the text, or shorten it with substr().',
  });
}

function setResult(lib: SqliteLibrary, context: Pointer, result: ModelResult): void {
  if (typeof result !== 'string') resultBlob(lib, context, result);
  else
    lib.c.sqlite3_result_text(context, lib.ownedString(result), Buffer.byteLength(result), lib.freeFunction);
}
