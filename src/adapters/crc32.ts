/** Implements the checksum port with node:zlib, whose CRC-32 uses the CPU's carry-less multiplication. */
import { crc32 } from 'node:zlib';
import { type Crc32, softCrc32 } from '../base/crc32.ts';

/** Up to this size JavaScript is faster, because V8 must move the bytes off its heap to call zlib. */
const FEW_BYTES = 64;

export const nodeCrc32: Crc32 = (bytes, seed = 0) =>
  bytes.length <= FEW_BYTES ? softCrc32(bytes, seed) : crc32(bytes, seed);
