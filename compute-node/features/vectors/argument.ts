/** Reads a vector from the argument of a SQL function. */
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { decodeVector, type Vector, vectorError } from './formats.ts';
import { parseVector } from './text.ts';
import { blobOf, textOf, VALUE } from '../../engine/worker/sqlite/sql-values.ts';

/** Decodes a blob, or parses a text as a vector of `textType`. */
export function vectorOf(
  lib: SqliteLibrary,
  value: Pointer,
  textType: 'float32' | 'float64' = 'float32',
): Vector {
  const type = lib.c.sqlite3_value_type(value);
  if (type === VALUE.BLOB) return decodeVector(blobOf(lib, value));
  if (type === VALUE.TEXT) return parseVector(textOf(lib, value), textType);
  const name = Object.keys(VALUE)[type - 1];
  throw vectorError(`vector: unexpected value type: got ${name}, expected TEXT or BLOB`);
}
