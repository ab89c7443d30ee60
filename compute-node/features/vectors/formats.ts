/**
 * Encodes and decodes libSQL's vector blobs. A blob of even length holds little-endian float32 values. In any
 * other blob, the last byte is the type's number. Error messages are libSQL's, because libraries match them.
 */
import { failure } from '../../engine/worker/sqlite/sql-errors.ts';
import type { SqlFailure } from '../../engine/api.ts';

export const TYPE_NUMBERS = {
  float32: 1,
  float64: 2,
  float1bit: 3,
  float8: 4,
  float16: 5,
  floatb16: 6,
} as const;
export type VectorType = keyof typeof TYPE_NUMBERS;
export const VECTOR_TYPES = Object.keys(TYPE_NUMBERS) as readonly VectorType[];
/** libSQL's limit. kernel.wat has the same one in bytes. */
export const MAX_DIMENSIONS = 65_536;

export interface Vector {
  readonly type: VectorType;
  /** The decoded elements. Those of a float1bit vector are 1 and -1. */
  readonly values: Float32Array | Float64Array;
}

const ELEMENT_BYTES = { float32: 4, float64: 8, float16: 2, floatb16: 2 } as const;
/** After its padded elements, a float8 blob has a scale, a shift, a zero and the number of padding bytes. */
const FLOAT8_TRAILER_BYTES = 10;
const { fround } = Math;
const float = new Float32Array(1);
const floatBits = new Uint32Array(float.buffer);

export function vectorError(message: string): SqlFailure {
  return failure('SQLITE_ERROR', message);
}

/** Decodes a blob into memory of its own. Throws if the blob is not a vector. */
export function decodeVector(blob: Uint8Array): Vector {
  const hasTypeByte = blob.length % 2 === 1;
  const type = hasTypeByte ? VECTOR_TYPES[(blob.at(-1) as number) - 1] : 'float32';
  if (type === undefined) throw vectorError(`vector: unexpected binary type: ${blob.at(-1)}`);
  const data = hasTypeByte ? blob.subarray(0, -1) : blob;
  const dimensions = dimensionsOf(type, data);
  if (dimensions > MAX_DIMENSIONS)
    throw vectorError(`vector: max size exceeded: ${dimensions} > ${MAX_DIMENSIONS}`);
  const values = type === 'float64' ? new Float64Array(dimensions) : new Float32Array(dimensions);
  if (type === 'float32' || type === 'float64') new Uint8Array(values.buffer).set(data);
  else decodeCompact(type, new DataView(data.buffer, data.byteOffset, data.length), values);
  return { type, values };
}

function dimensionsOf(type: VectorType, data: Uint8Array): number {
  const { length } = data;
  const unused = data.at(-1) ?? 0;
  if (type === 'float1bit') {
    if (length > 0 && unused >= 8 && unused <= length * 8) return length * 8 - unused;
  } else if (type === 'float8') {
    const padded = length - FLOAT8_TRAILER_BYTES;
    if (padded % 4 === 0 && unused < 4 && unused <= padded) return padded - unused;
  } else {
    const size = ELEMENT_BYTES[type];
    if (length % size === 0) return length / size;
    throw vectorError(
      `vector: ${type} vector blob length must be divisible by ${size} (excluding 'type'-byte): length=${length}`,
    );
  }
  throw vectorError(`vector: ${type} vector blob length does not match its padding: length=${length}`);
}

function decodeCompact(
  type: Exclude<VectorType, 'float32' | 'float64'>,
  data: DataView,
  values: Vector['values'],
): void {
  const { length } = values;
  switch (type) {
    case 'float1bit':
      for (let i = 0; i < length; i += 1) values[i] = (data.getUint8(i >> 3) >> (i & 7)) & 1 ? 1 : -1;
      return;
    case 'float8': {
      const scale = data.getFloat32(data.byteLength - FLOAT8_TRAILER_BYTES, true);
      const shift = data.getFloat32(data.byteLength - FLOAT8_TRAILER_BYTES + 4, true);
      for (let i = 0; i < length; i += 1) values[i] = fround(data.getUint8(i) * scale) + shift;
      return;
    }
    case 'float16':
      for (let i = 0; i < length; i += 1) values[i] = fromHalf(data.getUint16(2 * i, true));
      return;
    case 'floatb16':
      for (let i = 0; i < length; i += 1) {
        floatBits[0] = data.getUint16(2 * i, true) << 16;
        values[i] = float[0] as number;
      }
      return;
    default:
      throw new Error(`unknown vector type ${type satisfies never}`);
  }
}

export function encodeVector(type: VectorType, values: Vector['values']): Uint8Array {
  if (type === 'float32') return new Uint8Array(new Float32Array(values).buffer);
  const data = encodeElements(type, values);
  const blob = new Uint8Array(data.byteLength + 1);
  blob.set(new Uint8Array(data.buffer));
  blob[data.byteLength] = TYPE_NUMBERS[type];
  return blob;
}

function encodeElements(type: Exclude<VectorType, 'float32'>, values: Vector['values']): ArrayBufferView {
  switch (type) {
    case 'float64':
      return new Float64Array(values);
    case 'float16':
      return Uint16Array.from(values, toHalf);
    case 'floatb16':
      return Uint16Array.from(values, (value) => {
        float[0] = value;
        return (floatBits[0] as number) >>> 16;
      });
    case 'float1bit':
      return encodeBits(values);
    case 'float8':
      return encodeBytes(values);
  }
}

/** Writes a bit for each element, padding to an odd length, and the number of bits that are not elements. */
function encodeBits(values: Vector['values']): Uint8Array {
  const data = new Uint8Array((Math.ceil(values.length / 8) | 1) + 1);
  for (const [i, value] of values.entries()) if (value > 0) data[i >> 3]! |= 1 << (i & 7);
  data[data.length - 1] = data.length * 8 - values.length;
  return data;
}

/** Maps the range from the least to the greatest element onto 0 to 255, in float32 arithmetic like libSQL. */
function encodeBytes(values: Vector['values']): DataView {
  const padded = Math.ceil(values.length / 4) * 4;
  const data = new DataView(new ArrayBuffer(padded + FLOAT8_TRAILER_BYTES));
  let least = values[0] ?? 0;
  let greatest = least;
  for (const value of values) {
    if (value < least) least = value;
    if (value > greatest) greatest = value;
  }
  const shift = fround(least);
  const scale = fround(fround(fround(greatest) - shift) / 255);
  for (const [i, value] of values.entries()) {
    const offset = values instanceof Float32Array ? fround(value - shift) : value - shift;
    data.setUint8(i, Math.min(255, Math.max(0, fround(offset / scale) + 0.5)));
  }
  data.setFloat32(padded, scale, true);
  data.setFloat32(padded + 4, shift, true);
  data.setUint8(data.byteLength - 1, padded - values.length);
  return data;
}

/** Converts IEEE 754 binary16. */
function fromHalf(bits: number): number {
  const exponent = (bits >> 10) & 0x1f;
  const fraction = bits & 0x3ff;
  const sign = bits & 0x8000 ? -1 : 1;
  if (exponent === 0x1f) return fraction === 0 ? sign * Number.POSITIVE_INFINITY : Number.NaN;
  return sign * (exponent === 0 ? fraction : (0x400 + fraction) * (1 << (exponent - 1))) * 2 ** -24;
}

/** Rounds to the nearest binary16, with ties to even. */
function toHalf(value: number): number {
  if (Number.isNaN(value)) return 0x7e00;
  float[0] = value;
  const bits = floatBits[0] as number;
  const sign = (bits >>> 16) & 0x8000;
  const exponent = Math.max(-14, ((bits >>> 23) & 0xff) - 127);
  if (exponent > 15) return sign | 0x7c00;
  // The significand has 13 bits more than binary16 keeps. A carry out of it raises the exponent.
  const significand = Math.floor(Math.abs(fround(value)) * 2 ** (23 - exponent));
  const rounded = (significand + 0xfff + ((significand >> 13) & 1)) >> 13;
  return sign | (((exponent + 14) << 10) + rounded);
}
