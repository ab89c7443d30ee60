/**
 * The three formats of value files, all big-endian. LevelDB has a *pointer* in place of each value that is in a file:
 *
 *     0 u8 zero     1 u8 label     2 u32 file     6 u32 offset     10 u32 stored length     14 u32 length
 *
 * The two lengths differ if the value is compressed. No value of the core begins with a zero, so pointers and values
 * can be mixed. LevelDB also has a *summary* of each file:
 *
 *     0 u32 size     4 u32 bytes of all values     8 u32 bytes of live values     12 u8 1 if packed
 *     13 u16 length of the lowest key     15 the lowest key, then the highest key
 *
 * A file is a sequence of *blocks*. Each begins with a *list*, and ends with zeros up to a multiple of 4 KiB:
 *
 *     0 u32 CRC-32 of the rest of the list     4 u32 size of the list, from byte 0
 *     8 for each value: u16 key length, the key, u32 stored length
 *       the values
 *
 * Reads never need a list. The values carry their own checksums.
 */
import { nodeCrc32 } from '../../../src/adapters/crc32.ts';
import { MIB } from '../../../src/base/limits.ts';
import type { KvRange } from '../../../src/env/env.ts';
import { getUint32, setUint32 } from '../../core/api/key-bytes.ts';

/** No larger value was written to a file, so a damaged pointer cannot ask for gigabytes. */
const MAX_VALUE_BYTES = 16 * MIB;
export const LIST_HEAD_BYTES = 8;
/** The summaries are under this prefix and the file's number, outside the core's keys. */
export const SUMMARIES: KvRange = { gte: Uint8Array.of(0xff, 0x6c), lt: Uint8Array.of(0xff, 0x6d) };
const POINTER_BYTES = 18;
const SUMMARY_HEAD_BYTES = 15;

export interface Place {
  readonly file: number;
  readonly offset: number;
  readonly storedBytes: number;
}

export interface Pointer extends Place {
  readonly sizeBytes: number;
  /** It told the kind of an image, and is no longer used. */
  readonly label: number;
}

export interface Summary {
  /** The end of the last block whose pointers were written. */
  readonly sizeBytes: number;
  readonly valueBytes: number;
  /** This is an estimate. It only orders the files, and sizes the room that they need. */
  readonly liveBytes: number;
  /** True if compressing the file would gain little. Only releases up to 0.7.0 look at it. */
  readonly isPacked: boolean;
  readonly lowestKey: Uint8Array;
  readonly highestKey: Uint8Array;
}

export interface Listed {
  readonly key: Uint8Array;
  readonly storedBytes: number;
}

/** Returns null for an ordinary value. A pointer with impossible lengths counts as one, which fails its checksum. */
export function decodePointer(bytes: Uint8Array | undefined): Pointer | null {
  if (bytes?.length !== POINTER_BYTES || bytes[0] !== 0) return null;
  const storedBytes = getUint32(bytes, 10);
  const sizeBytes = getUint32(bytes, 14);
  if (storedBytes === 0 || storedBytes > sizeBytes || sizeBytes > MAX_VALUE_BYTES) return null;
  const label = bytes[1] as number;
  return { label, file: getUint32(bytes, 2), offset: getUint32(bytes, 6), storedBytes, sizeBytes };
}

export function summaryKey(file: number): Uint8Array {
  const key = Uint8Array.of(...SUMMARIES.gte, 0, 0, 0, 0);
  setUint32(key, SUMMARIES.gte.length, file);
  return key;
}

export function fileOfSummary(key: Uint8Array): number {
  return getUint32(key, SUMMARIES.gte.length);
}

export function decodeSummary(value: Uint8Array): Summary | null {
  if (value.length < SUMMARY_HEAD_BYTES) return null;
  const bytes = Buffer.from(value);
  const highestAt = SUMMARY_HEAD_BYTES + bytes.readUInt16BE(13);
  return {
    sizeBytes: bytes.readUInt32BE(0),
    valueBytes: bytes.readUInt32BE(4),
    liveBytes: bytes.readUInt32BE(8),
    isPacked: bytes[12] === 1,
    lowestKey: new Uint8Array(bytes.subarray(SUMMARY_HEAD_BYTES, highestAt)),
    highestKey: new Uint8Array(bytes.subarray(highestAt)),
  };
}

export function listBytesOf(head: Buffer): number {
  return head.readUInt32BE(4);
}

/** Returns null if the list is damaged. */
export function decodeList(list: Buffer): Listed[] | null {
  if (list.length <= LIST_HEAD_BYTES || list.readUInt32BE(0) !== nodeCrc32(list.subarray(4))) return null;
  const listed: Listed[] = [];
  for (let at = LIST_HEAD_BYTES; at < list.length; at += 4) {
    const keyAt = at + 2;
    at = keyAt + list.readUInt16BE(at);
    listed.push({ key: list.subarray(keyAt, at), storedBytes: list.readUInt32BE(at) });
  }
  return listed;
}
