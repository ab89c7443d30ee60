/**
 * Implements the checksum port. All three implementations compute the same CRC-32, and each input goes to the one
 * that is fastest for its size.
 */
import { createRequire } from 'node:module';
import { isMainThread } from 'node:worker_threads';
import { crc32 as zlibCrc32 } from 'node:zlib';
import { type Crc32, softCrc32 } from '../base/crc32.ts';

/** Up to this size JavaScript is faster, because V8 must move the bytes off its heap for a native call. */
const FEW_BYTES = 64;
/** Above this size the SIMD addon is faster than zlib: a page takes it 1 µs instead of 7. */
const SOME_BYTES = 512;

/** Returns the addon's CRC-32, or zlib's if the addon has no binary that loads on this platform. */
export function loadFastestCrc32(load: (name: string) => unknown = createRequire(import.meta.url)): Crc32 {
  try {
    return (load('@node-rs/crc32') as { readonly crc32: Crc32 }).crc32;
  } catch {
    return zlibCrc32;
  }
}

/** Returns the addon's CRC-32C, or null where the addon is not used. */
export function loadNativeCrc32c(): ((bytes: Uint8Array) => number) | null {
  try {
    return isMainThread
      ? (createRequire(import.meta.url)('@node-rs/crc32') as { readonly crc32c: Crc32 }).crc32c
      : null;
  } catch {
    return null;
  }
}

/** The addon is loaded on first use. Worker threads do without it, because they may be terminated at any point. */
let fastest: Crc32 | null = isMainThread ? null : zlibCrc32;

export const nodeCrc32: Crc32 = (bytes, seed = 0) => {
  if (bytes.length <= FEW_BYTES) return softCrc32(bytes, seed);
  if (bytes.length <= SOME_BYTES) return zlibCrc32(bytes, seed);
  fastest ??= loadFastestCrc32();
  return fastest(bytes, seed);
};
