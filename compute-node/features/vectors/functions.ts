/** Implements libSQL's scalar vector functions, apart from the cases that the kernel handles by itself. */
import type { Pointer, SqliteLibrary } from '../../engine/worker/sqlite/sqlite-library.ts';
import { encodeVector, TYPE_NUMBERS, type Vector, vectorError, type VectorType } from './formats.ts';
import { indexCode } from './index-code.ts';
import { type Metric, requireShape, shapeInOptions } from './index-definition.ts';
import type { Kernel, SqlFunction } from './kernel.ts';
import {
  argumentAt,
  blobOf,
  resultBlob,
  resultText,
  textOf,
  VALUE,
} from '../../engine/worker/sqlite/sql-values.ts';
import { vectorOf } from './argument.ts';
import { formatVector } from './text.ts';

/** Returns `vector32()` or its counterpart for another type. */
export function conversionTo(lib: SqliteLibrary, type: VectorType): SqlFunction {
  return (context, _count, values) => {
    const value = argumentAt(lib, values, 0);
    const vector = vectorOf(lib, value, type === 'float64' ? type : 'float32');
    // Quantizing a float8 vector a second time could change it.
    const isUnchanged = type === 'float8' && vector.type === type;
    resultBlob(
      lib,
      context,
      isUnchanged ? new Uint8Array(blobOf(lib, value)) : encodeVector(type, vector.values),
    );
  };
}

export function extraction(lib: SqliteLibrary): SqlFunction {
  return (context, _count, values) =>
    resultText(lib, context, formatVector(vectorOf(lib, argumentAt(lib, values, 0))));
}

/** Returns `libsql_vector_idx(vector, option, …)`, the expression of every vector index. */
export function indexExpression(lib: SqliteLibrary): SqlFunction {
  return (context, count, values) => {
    if (count === 0) throw vectorError('wrong number of arguments to function libsql_vector_idx()');
    const value = argumentAt(lib, values, 0);
    if (lib.c.sqlite3_value_type(value) === VALUE.NULL) return;
    const vector = vectorOf(lib, value);
    const options: string[] = [];
    for (let i = 1; i < count; i += 1) options.push(textOf(lib, argumentAt(lib, values, i)));
    const shape = shapeInOptions(options);
    if (shape !== null) requireShape(vector, shape, 'insert');
    resultBlob(lib, context, indexCode(vector));
  };
}

/** Computes the distance of any two arguments, and caches those that are text for the kernel. */
export function distance(
  lib: SqliteLibrary,
  kernel: Kernel,
  metric: Metric,
  context: Pointer,
  values: Pointer,
): void {
  const a = vectorOf(lib, argumentAt(lib, values, 0));
  const b = vectorOf(lib, argumentAt(lib, values, 1));
  if (a.type !== b.type) {
    throw vectorError(
      `vector_distance: vectors must have the same type: ${TYPE_NUMBERS[a.type]} != ${TYPE_NUMBERS[b.type]} (${a.type} and ${b.type})`,
    );
  }
  if (a.values.length !== b.values.length) {
    throw vectorError(
      `vector_distance: vectors must have the same length: ${a.values.length} != ${b.values.length}`,
    );
  }
  lib.c.sqlite3_result_double(context, distanceBetween(lib, kernel, metric, a, b));
  for (const [index, vector] of [a, b].entries()) {
    if (lib.c.sqlite3_value_type(argumentAt(lib, values, index)) !== VALUE.TEXT) continue;
    // SQLite keeps this for as long as the argument is constant.
    const at = lib.allocate(4 + vector.values.byteLength);
    lib.view.setUint32(at, vector.values.byteLength, true);
    lib.heap.set(new Uint8Array(vector.values.buffer), at + 4);
    lib.c.sqlite3_set_auxdata(context, index, at, lib.freeFunction);
  }
}

function distanceBetween(lib: SqliteLibrary, kernel: Kernel, metric: Metric, a: Vector, b: Vector): number {
  if (a.type === 'float1bit') {
    if (metric === 'cosine') return hammingDistance(a.values, b.values);
    throw vectorError('vector_distance: l2 distance is not supported for float1bit vectors');
  }
  if (a.type === 'float64') return Math.fround(float64Distance(metric, a.values, b.values));
  const bytes = a.values.byteLength;
  const at = lib.allocate(2 * bytes + 1);
  lib.heap.set(new Uint8Array(a.values.buffer), at);
  lib.heap.set(new Uint8Array(b.values.buffer), at + bytes);
  const result = kernel[metric](at, at + bytes, bytes);
  lib.c.sqlite3_free(at);
  return result;
}

/** Counts the elements that differ, which libSQL returns as the cosine distance of bit vectors. */
function hammingDistance(a: Vector['values'], b: Vector['values']): number {
  let count = 0;
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) count += 1;
  return count;
}

function float64Distance(metric: Metric, a: Vector['values'], b: Vector['values']): number {
  let xy = 0;
  let xx = 0;
  let yy = 0;
  let squares = 0;
  for (let i = 0; i < a.length; i += 1) {
    const x = a[i] as number;
    const y = b[i] as number;
    xy += x * y;
    xx += x * x;
    yy += y * y;
    squares += (x - y) * (x - y);
  }
  return metric === 'l2' ? Math.sqrt(squares) : 1 - xy / Math.sqrt(xx * yy);
}
