/**
 * Computes the code that a vector index stores for a row: three little-endian float32 values (scale, error
 * and norm), then one signed byte per dimension. The bytes times the scale approximate the vector's direction,
 * and the error is the Euclidean distance between the two.
 *
 * The code is a stored format. SQLite finds a row's index entry by computing the code again, so any change to
 * this arithmetic, even to its order, corrupts existing indexes. test/golden/vectors.test.ts freezes it.
 */
import type { Vector } from './formats.ts';

const HEADER_BYTES = 12;
const MAX_BYTE = 127;
/** Between these norms (2^-60 and 2^60), distances neither overflow nor vanish in float32. */
const MAX_NORM = 0x1000_0000_0000_0000;
const MIN_NORM = 1 / MAX_NORM;

export interface Quantization {
  readonly scale: number;
  /** Infinity for a vector whose norm is zero, extreme or not a number. Searches always read such rows. */
  readonly error: number;
  readonly norm: number;
}

export function indexCode({ values }: Vector): Uint8Array {
  const code = new Uint8Array(HEADER_BYTES + values.length);
  const { scale, error, norm } = quantize(values, new Int8Array(code.buffer, HEADER_BYTES), MAX_BYTE);
  new Float32Array(code.buffer, 0, 3).set([scale, error, norm]);
  return code;
}

/** Writes the direction of `values` into the zeroed array `into`, as integers from `-greatest` to `greatest`. */
export function quantize(
  values: Vector['values'],
  into: Int8Array | Int16Array,
  greatest: number,
): Quantization {
  let squares = 0;
  let largest = 0;
  for (let i = 0; i < values.length; i += 1) {
    const magnitude = Math.abs(values[i] as number);
    squares += magnitude * magnitude;
    if (magnitude > largest) largest = magnitude;
  }
  const norm = Math.sqrt(squares);
  if (!(norm >= MIN_NORM && norm <= MAX_NORM)) return { scale: 0, error: Number.POSITIVE_INFINITY, norm: 0 };
  const scale = Math.fround(largest / norm / greatest);
  const factor = 1 / (norm * scale);
  let residuals = 0;
  for (let i = 0; i < values.length; i += 1) {
    const exact = (values[i] as number) * factor;
    const rounded = Math.floor(exact + 0.5);
    into[i] = rounded;
    residuals += (exact - rounded) * (exact - rounded);
  }
  return { scale, error: Math.sqrt(residuals) * scale, norm };
}
