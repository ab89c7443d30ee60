/**
 * Implements CRC-32 (ISO-HDLC, as in zlib) in plain JavaScript, for tests and for small checksummed values
 * (register values) where no checksum port is available. The write path uses the port (src/env/env.ts), which
 * is backed by much faster native code.
 */

/** Returns the CRC-32 (ISO-HDLC, as in zlib) of `bytes`, continuing from `seed`. */
export type Crc32 = (bytes: Uint8Array, seed?: number) => number;

const POLYNOMIAL = 0xedb88320;

const TABLE = new Uint32Array(256).map((_, index) => {
  let value = index;
  for (let bit = 0; bit < 8; bit += 1) value = value & 1 ? (value >>> 1) ^ POLYNOMIAL : value >>> 1;
  return value >>> 0;
});

/** Entry 256 × n + b is the CRC's change by the byte b, followed by n zeros. That allows four bytes in one step. */
const SLICES = new Int32Array(4 * 256);
SLICES.set(TABLE);
for (let at = 256; at < SLICES.length; at += 1) {
  const shorter = SLICES[at - 256] as number;
  SLICES[at] = (TABLE[shorter & 0xff] as number) ^ (shorter >>> 8);
}

export function softCrc32(bytes: Uint8Array, seed = 0): number {
  return softCrc32Between(bytes, 0, bytes.length, seed);
}

/** Like `softCrc32` for a part of `bytes`. For a few bytes, a view would cost more than the checksum. */
export function softCrc32Between(bytes: Uint8Array, start: number, end: number, seed: number): number {
  let crc = ~seed;
  let i = start;
  for (; i + 4 <= end; i += 4) {
    crc =
      (SLICES[768 + ((crc ^ (bytes[i] as number)) & 0xff)] as number) ^
      (SLICES[512 + (((crc >>> 8) ^ (bytes[i + 1] as number)) & 0xff)] as number) ^
      (SLICES[256 + (((crc >>> 16) ^ (bytes[i + 2] as number)) & 0xff)] as number) ^
      (SLICES[(crc >>> 24) ^ (bytes[i + 3] as number)] as number);
  }
  for (; i < end; i += 1) {
    crc = (TABLE[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}
