/** Reads the arguments of SQL functions from SQLite's memory, and passes back results and errors. */
import { isTidemarkError } from '../../../../src/base/errors.ts';
import { SqlFailure } from '../../api.ts';
import { CODE_ERROR, CODE_NO_MEMORY, rethrowTrap } from './sql-errors.ts';
import type { Pointer, SqliteLibrary } from './sqlite-library.ts';

export const VALUE = { INTEGER: 1, FLOAT: 2, TEXT: 3, BLOB: 4, NULL: 5 } as const;
const TRANSIENT: Pointer = -1;
const CODE_INTERNAL = 2;

/** A failure of a statement that runs inside another. The outer one must fail with the same code. */
export class NestedFailure extends Error {
  readonly code: number;

  constructor(lib: SqliteLibrary, database: Pointer) {
    super(lib.string(lib.c.sqlite3_errmsg(database)) ?? '');
    this.code = lib.c.sqlite3_extended_errcode(database);
  }
}

/** Converts what a callback has thrown, except a trap, because an exception must not unwind SQLite's stack. */
export function resultCodeOf(thrown: unknown): { readonly code: number; readonly message: string } {
  rethrowTrap(thrown);
  if (thrown instanceof NestedFailure) return thrown;
  if (isTidemarkError(thrown, 'OVERLOADED')) return { code: CODE_NO_MEMORY, message: thrown.message };
  if (!(thrown instanceof SqlFailure)) return { code: CODE_INTERNAL, message: String(thrown) };
  const { code, message } = thrown.error;
  return { code: code === 'SQLITE_NOMEM' ? CODE_NO_MEMORY : CODE_ERROR, message };
}

export function argumentAt(lib: SqliteLibrary, values: Pointer, index: number): Pointer {
  return lib.pointer(values + 4 * index);
}

export function textOf(lib: SqliteLibrary, value: Pointer): string {
  if (lib.c.sqlite3_value_type(value) === VALUE.NULL) return '';
  const text = lib.string(lib.c.sqlite3_value_text(value));
  if (text === null) throw lib.outOfMemory();
  return text;
}

/** Returns a view of the value's bytes, which is valid until the next call into SQLite. */
export function blobOf(lib: SqliteLibrary, value: Pointer): Uint8Array {
  const length = lib.c.sqlite3_value_bytes(value);
  const at = lib.c.sqlite3_value_blob(value);
  if (at === 0 && length > 0) throw lib.outOfMemory();
  return lib.bytes(at, length);
}

export function resultBlob(lib: SqliteLibrary, context: Pointer, blob: Uint8Array): void {
  const at = lib.allocate(blob.length + 1);
  lib.heap.set(blob, at);
  lib.c.sqlite3_result_blob(context, at, blob.length, lib.freeFunction);
}

export function resultText(lib: SqliteLibrary, context: Pointer, text: string): void {
  lib.c.sqlite3_result_text(context, lib.ownedString(text), -1, lib.freeFunction);
}

/** Makes a copy of `value` the result. This build of SQLite does not export sqlite3_result_value. */
export function resultValue({ c }: SqliteLibrary, context: Pointer, value: Pointer): void {
  const type = c.sqlite3_value_type(value);
  if (type === VALUE.INTEGER) c.sqlite3_result_int64(context, c.sqlite3_value_int64(value));
  else if (type === VALUE.FLOAT) c.sqlite3_result_double(context, c.sqlite3_value_double(value));
  else if (type !== VALUE.NULL) {
    const result = type === VALUE.TEXT ? c.sqlite3_result_text : c.sqlite3_result_blob;
    const length = c.sqlite3_value_bytes(value);
    // An empty value has a null pointer, which would make the result NULL.
    const at = length === 0 ? value : c.sqlite3_value_blob(value);
    if (at === 0) c.sqlite3_result_error_nomem(context);
    else result(context, at, length, TRANSIENT);
  }
}

export function resultError(lib: SqliteLibrary, context: Pointer, thrown: unknown): void {
  const { c } = lib;
  const { code, message } = resultCodeOf(thrown);
  const length = Buffer.byteLength(message);
  const at = code === CODE_NO_MEMORY ? 0 : c.sqlite3_malloc(length + 1);
  if (at === 0) {
    c.sqlite3_result_error_nomem(context);
    return;
  }
  lib.heap.write(message, at);
  c.sqlite3_result_error(context, at, length);
  c.sqlite3_result_error_code(context, code);
  c.sqlite3_free(at);
}
