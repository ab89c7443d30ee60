/**
 * How the core writes and reads bulk data. It hands the store tables of rows (src/log/page-rows.ts), and the store keeps
 * the bodies in extents (adapters/extents). An ordinary query shows each row as a page entry with one record:
 *
 *     0 u8 3     1 u32 the row's checksum     5 u64 LSN of the page's previous record     13 the body
 *
 * A packed image that is no row is stored in that form too.
 */
import { type Crc32, softCrc32Between } from '../../../src/base/crc32.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { KvEntries, KvOp, KvRange } from '../../../src/env/env.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import { type PageRows, ROW_KEY_BYTES, type RowBlock } from '../../../src/log/page-rows.ts';
import { extend, getLsn, getUint32, setLsn, setUint32 } from './key-bytes.ts';

/** The rows of this many neighbouring pages share a page map and a garbage mark. */
export const MAP_PAGES = 64;
export const RECORD_HEAD_BYTES = 13;
/** The first byte of a record entry. Envelopes begin with 1 or 2. */
const RECORD_FORM = 3;
const CHECKSUM_AT = 1;
const PREV_LSN_AT = 5;
/** The journal and the log have a value of this size and first byte in place of a chunk that is in an extent. */
export const CHUNK_POINTER = { form: 0xfe, bytes: 17 } as const;

/** Adds rows to a segment. Each row's file is an index into `sources`. */
export interface RowsPut {
  readonly type: 'rows';
  /** The start of the keys of the segment's pages. */
  readonly key: Uint8Array;
  readonly rows: PageRows;
  readonly sources: readonly Uint8Array[];
}

export type StoreOp = KvOp | RowsPut;

export interface StoreRange extends KvRange {
  /**
   * With `none`, the result lacks the rows. With `only`, it is at most one entry: a block of the range's first rows, under
   * the key of the last. `limit` and `enoughBytes` then count rows and their bodies, and `isKeysOnly` omits the bodies.
   */
  readonly rows?: 'none' | 'only';
  /** True if the store may answer with `NewestRows`, when the range has nothing but rows. */
  readonly mayBeBlock?: boolean;
  /** True if the store may stop after a row that is an image. */
  readonly mayStopAtImage?: boolean;
  /** A pointer from the journal. The result is then its chunk under the key `gte`, or empty if its file is gone. */
  readonly pointer?: Uint8Array;
}

/** An answer without entries. Its block has all rows of the range, except those before a page's newest image. */
export interface NewestRows extends KvEntries {
  readonly block?: RowBlock;
}

export function mapOf(page: number): number {
  return Math.floor(page / MAP_PAGES);
}

export function isChunkPointer(value: Uint8Array): boolean {
  return value.length === CHUNK_POINTER.bytes && value[0] === CHUNK_POINTER.form;
}

export function isRecordEntry(value: Uint8Array): boolean {
  return value[0] === RECORD_FORM;
}

export function keyOfRow(prefix: Uint8Array, rows: PageRows, index: number): Uint8Array {
  const key = extend(prefix, ROW_KEY_BYTES);
  rows.copyKey(index, key, prefix.length);
  return key;
}

/** Writes the head of a record entry, which the body follows. */
export function putRecordHead(value: Uint8Array, checksum: number, prevLsn: Lsn): void {
  value[0] = RECORD_FORM;
  setUint32(value, CHECKSUM_AT, checksum);
  setLsn(value, PREV_LSN_AT, prevLsn);
}

/** Returns the put of an ordinary entry that reads as the row does. */
export function rowAsEntry({ key, rows, sources }: RowsPut, index: number): KvOp {
  const value = new Uint8Array(RECORD_HEAD_BYTES + rows.sizeAt(index));
  putRecordHead(value, rows.checksumAt(index), rows.prevLsnAt(index));
  value.set(rows.bodyAt(index, sources[rows.fileAt(index)] as Uint8Array), RECORD_HEAD_BYTES);
  return { type: 'put', key: keyOfRow(key, rows, index), value };
}

export function encodeRecordEntry(key: Uint8Array, prevLsn: Lsn, body: Uint8Array, crc32: Crc32): Uint8Array {
  const value = new Uint8Array(RECORD_HEAD_BYTES + body.length);
  putRecordHead(value, 0, prevLsn);
  value.set(body, RECORD_HEAD_BYTES);
  setUint32(value, CHECKSUM_AT, checksumOf(key, value, body, crc32));
  return value;
}

export interface RecordEntry {
  readonly prevLsn: Lsn;
  readonly body: Uint8Array;
  readonly checksum: number;
}

/** Throws CORRUPT unless the value is intact and belongs to the key. */
export function decodeRecordEntry(key: Uint8Array, value: Uint8Array, crc32: Crc32): RecordEntry {
  if (isRecordEntry(value) && value.length > RECORD_HEAD_BYTES) {
    const { buffer, byteOffset, length } = value;
    const body = new Uint8Array(buffer, byteOffset + RECORD_HEAD_BYTES, length - RECORD_HEAD_BYTES);
    const checksum = getUint32(value, CHECKSUM_AT);
    if (checksumOf(key, value, body, crc32) === checksum)
      return { prevLsn: getLsn(value, PREV_LSN_AT), body, checksum };
  }
  throw new TidemarkError('CORRUPT', 'page record: checksum does not match');
}

/** This equals a row's checksum, because a key consists of its kind, the row's segment and the row's first bytes. */
function checksumOf(key: Uint8Array, value: Uint8Array, body: Uint8Array, crc32: Crc32): number {
  const ofKey = softCrc32Between(key, 1, key.length, 0);
  return crc32(body, softCrc32Between(value, PREV_LSN_AT, RECORD_HEAD_BYTES, ofKey));
}
