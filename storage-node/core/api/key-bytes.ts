/** Allocates store keys and encodes numbers in them, big-endian so that they sort in numeric order. */
import { KIB } from '../../../src/base/limits.ts';
import type { Lsn } from '../../../src/log/lsn.ts';

const TWO_32 = 2 ** 32;
const SLAB_BYTES = 4 * KIB;

/** Keys share buffers, because allocating and freeing a buffer costs more than LevelDB spends on a key. */
let slab = new ArrayBuffer(0);
let usedBytes = 0;

/** Returns a copy of `prefix` followed by `byBytes` zeros. */
export function extend(prefix: Uint8Array, byBytes: number): Uint8Array {
  const length = prefix.length + byBytes;
  if (usedBytes + length > slab.byteLength) {
    slab = new ArrayBuffer(Math.max(SLAB_BYTES, length));
    usedBytes = 0;
  }
  const key = new Uint8Array(slab, usedBytes, length);
  usedBytes += length;
  key.set(prefix);
  return key;
}

export function setUint32(key: Uint8Array, at: number, value: number): void {
  key[at] = value >>> 24;
  key[at + 1] = value >>> 16;
  key[at + 2] = value >>> 8;
  key[at + 3] = value;
}

export function getUint32(key: Uint8Array, at: number): number {
  return ((key[at]! << 24) | (key[at + 1]! << 16) | (key[at + 2]! << 8) | key[at + 3]!) >>> 0;
}

export function setLsn(key: Uint8Array, at: number, lsn: Lsn): void {
  setUint32(key, at, Math.floor(lsn / TWO_32));
  setUint32(key, at + 4, lsn % TWO_32);
}

export function getLsn(key: Uint8Array, at: number): Lsn {
  return (getUint32(key, at) * TWO_32 + getUint32(key, at + 4)) as Lsn;
}
