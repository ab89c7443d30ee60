/**
 * The checksum of a page in a cache file, which is XXH32 with the seed 0. SQL threads have only zlib's CRC-32
 * (src/adapters/crc32.ts), and that would take most of the time of a scan.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';

const PRIME_1 = 0x9e37_79b1 | 0;
const PRIME_2 = 0x85eb_ca77 | 0;
const PRIME_3 = 0xc2b2_ae3d | 0;

/** `page` must start at a multiple of four bytes. */
export function pageChecksum(page: Uint8Array): number {
  const words = new Int32Array(page.buffer, page.byteOffset, PAGE_SIZE_BYTES / 4);
  let a = (PRIME_1 + PRIME_2) | 0;
  let b = PRIME_2;
  let c = 0;
  let d = -PRIME_1 | 0;
  for (let i = 0, end = words.length; i < end; i += 4) {
    a = mixed(a, words[i] as number);
    b = mixed(b, words[i + 1] as number);
    c = mixed(c, words[i + 2] as number);
    d = mixed(d, words[i + 3] as number);
  }
  let hash = (rotated(a, 1) + rotated(b, 7) + rotated(c, 12) + rotated(d, 18) + PAGE_SIZE_BYTES) | 0;
  hash = Math.imul(hash ^ (hash >>> 15), PRIME_2);
  hash = Math.imul(hash ^ (hash >>> 13), PRIME_3);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/** PRIME_2 and PRIME_1 are spelled out. The bundle makes variables of constants, which V8 would load for every word. */
function mixed(lane: number, word: number): number {
  return Math.imul(rotated((lane + Math.imul(word, 0x85eb_ca77)) | 0, 13), 0x9e37_79b1);
}

function rotated(word: number, bits: number): number {
  return (word << bits) | (word >>> (32 - bits));
}
