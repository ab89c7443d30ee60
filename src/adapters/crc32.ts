/** The checksum port on node:zlib, whose CRC-32 uses the processor's carry-less multiplication. */
import { crc32 } from 'node:zlib';
import { type Crc32, softCrc32 } from '../base/crc32.ts';

/** So few are done before a call into zlib would be, for which V8 first moves them out of its heap. */
const FEW_BYTES = 64;

export const nodeCrc32: Crc32 = (bytes, seed = 0) =>
  bytes.length <= FEW_BYTES ? softCrc32(bytes, seed) : crc32(bytes, seed);
