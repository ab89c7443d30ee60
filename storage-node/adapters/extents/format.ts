/**
 * The values that LevelDB has for extents. All numbers are big-endian, and each checksum covers the key and the rest of the
 * value. A file itself has no structure: it holds chunks and bodies, which have their own checksums.
 *
 *     pointer to a chunk     0 u8 FE     1 u32 file     5 u32 offset     9 u32 size     13 u32 checksum
 *     page map               0 rows (src/log/page-rows.ts)     -4 u32 checksum
 *     summary of a file      0 u32 the size that its rows need     4 u32 lowest page     8 u32 highest page     12 u32 checksum
 */
import type { Crc32 } from '../../../src/base/crc32.ts';
import type { PgIndex, VolumeId } from '../../../src/log/lsn.ts';
import { PageRows, ROW_BYTES } from '../../../src/log/page-rows.ts';
import { getUint32, setUint32 } from '../../core/api/key-bytes.ts';
import { CHUNK_POINTER, isChunkPointer } from '../../core/api/rows.ts';

const CHECKSUM_BYTES = 4;
const SUMMARY_BYTES = 16;
const FILE_NAME = /^(.+)\.(\d+)\.(\d+)\.extents$/;

export interface Place {
  readonly file: number;
  readonly offset: number;
  readonly sizeBytes: number;
}

export interface Summary {
  readonly sizeBytes: number;
  readonly firstPage: number;
  readonly lastPage: number;
}

export interface FileName {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly file: number;
}

export function formatFileName({ volume, pg, file }: FileName): string {
  return `${volume}.${pg}.${file}.extents`;
}

export function parseFileName(name: string): FileName | null {
  const [, volume, pg, file] = FILE_NAME.exec(name) ?? [];
  if (volume === undefined) return null;
  return { volume: volume as VolumeId, pg: Number(pg) as PgIndex, file: Number(file) };
}

/** The decoders return null for a damaged value. */
export class ExtentFormat {
  readonly #crc32: Crc32;

  constructor(crc32: Crc32) {
    this.#crc32 = crc32;
  }

  encodePointer(key: Uint8Array, { file, offset, sizeBytes }: Place): Uint8Array {
    const value = new Uint8Array(CHUNK_POINTER.bytes);
    value[0] = CHUNK_POINTER.form;
    return this.#withWords(key, value, 1, [file, offset, sizeBytes]);
  }

  /** It also returns null for a chunk. A damaged pointer is taken for one, and fails as such. */
  decodePointer(key: Uint8Array, value: Uint8Array): Place | null {
    if (!isChunkPointer(value) || !this.#isIntact(key, value)) return null;
    return { file: getUint32(value, 1), offset: getUint32(value, 5), sizeBytes: getUint32(value, 9) };
  }

  encodeMap(key: Uint8Array, { table }: PageRows): Uint8Array {
    const value = new Uint8Array(table.length + CHECKSUM_BYTES);
    value.set(table);
    return this.#withWords(key, value, 0, []);
  }

  decodeMap(key: Uint8Array, value: Uint8Array): PageRows | null {
    if (value.length % ROW_BYTES !== CHECKSUM_BYTES || !this.#isIntact(key, value)) return null;
    return new PageRows(value.subarray(0, -CHECKSUM_BYTES));
  }

  encodeSummary(key: Uint8Array, { sizeBytes, firstPage, lastPage }: Summary): Uint8Array {
    return this.#withWords(key, new Uint8Array(SUMMARY_BYTES), 0, [sizeBytes, firstPage, lastPage]);
  }

  decodeSummary(key: Uint8Array, value: Uint8Array): Summary | null {
    if (value.length !== SUMMARY_BYTES || !this.#isIntact(key, value)) return null;
    return { sizeBytes: getUint32(value, 0), firstPage: getUint32(value, 4), lastPage: getUint32(value, 8) };
  }

  /** Puts the words from `at` on, and the checksum at the end. */
  #withWords(key: Uint8Array, value: Uint8Array, at: number, words: readonly number[]): Uint8Array {
    for (const [i, word] of words.entries()) setUint32(value, at + 4 * i, word);
    setUint32(value, value.length - CHECKSUM_BYTES, this.#checksumOf(key, value));
    return value;
  }

  #isIntact(key: Uint8Array, value: Uint8Array): boolean {
    return this.#checksumOf(key, value) === getUint32(value, value.length - CHECKSUM_BYTES);
  }

  #checksumOf(key: Uint8Array, value: Uint8Array): number {
    return this.#crc32(value.subarray(0, -CHECKSUM_BYTES), this.#crc32(key));
  }
}
