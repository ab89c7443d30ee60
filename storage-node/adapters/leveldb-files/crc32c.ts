/**
 * CRC-32C (Castagnoli), which LevelDB puts on every block and log record. Node has no implementation. Large
 * inputs go to the checksum addon if it loads, and all others to a slicing-by-8 version.
 */
import { loadNativeCrc32c } from '../../../src/adapters/crc32.ts';

const NATIVE_FROM_BYTES = 1_024;
const POLYNOMIAL = 0x82f63b78;
const MASK_DELTA = 0xa282_ead8;

let native: ((bytes: Uint8Array) => number) | null = null;

const tables = Array.from({ length: 8 }, () => new Int32Array(256));
for (let i = 0; i < 256; i += 1) {
  let value = i;
  for (let bit = 0; bit < 8; bit += 1) value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
  at(tables, 0)[i] = value;
}
for (let k = 1; k < 8; k += 1) {
  for (let i = 0; i < 256; i += 1) {
    const before = at(tables, k - 1)[i] as number;
    at(tables, k)[i] = (at(tables, 0)[before & 255] as number) ^ (before >>> 8);
  }
}
const [t0, t1, t2, t3, t4, t5, t6, t7] = tables as unknown as readonly [
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
  Int32Array,
];

/** Returns the checksum of bytes[start, end). */
export function crc32c(bytes: Uint8Array, start = 0, end = bytes.length): number {
  // The loop has no calls or allocations, so that the compiler optimizes it well.
  const b = bytes;
  let crc = -1;
  let i = start;
  for (const stop = end - 7; i < stop; i += 8) {
    crc ^=
      (b[i] as number) |
      ((b[i + 1] as number) << 8) |
      ((b[i + 2] as number) << 16) |
      ((b[i + 3] as number) << 24);
    crc =
      (t7[crc & 255] as number) ^
      (t6[(crc >>> 8) & 255] as number) ^
      (t5[(crc >>> 16) & 255] as number) ^
      (t4[crc >>> 24] as number) ^
      (t3[b[i + 4] as number] as number) ^
      (t2[b[i + 5] as number] as number) ^
      (t1[b[i + 6] as number] as number) ^
      (t0[b[i + 7] as number] as number);
  }
  for (; i < end; i += 1) crc = (t0[(crc ^ (b[i] as number)) & 255] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/** Returns the checksum masked as LevelDB stores it: a plain CRC of data that contains CRCs is weak. */
export function maskedCrc32c(bytes: Uint8Array, start: number, end: number): number {
  const isLarge = end - start >= NATIVE_FROM_BYTES;
  if (isLarge) native ??= loadNativeCrc32c() ?? crc32c;
  const crc = isLarge && native !== null ? native(bytes.subarray(start, end)) : crc32c(bytes, start, end);
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}

function at(list: readonly Int32Array[], index: number): Int32Array {
  return list[index] as Int32Array;
}
