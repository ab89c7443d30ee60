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

export function softCrc32(bytes: Uint8Array, seed = 0): number {
  return softCrc32Between(bytes, 0, bytes.length, seed);
}

/** Like `softCrc32` for a part of `bytes`. For a few bytes, a view would cost more than the checksum. */
export function softCrc32Between(bytes: Uint8Array, start: number, end: number, seed: number): number {
  let crc = ~seed;
  for (let i = start; i < end; i += 1) {
    crc = (TABLE[(crc ^ (bytes[i] as number)) & 0xff] as number) ^ (crc >>> 8);
  }
  return ~crc >>> 0;
}
