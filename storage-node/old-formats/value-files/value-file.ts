/** Reads one value file (format.ts). Lost bytes are read as zeros, which fail the values' own checksums. */
import { nodeSnappy } from '../../../src/adapters/snappy.ts';
import type { Snappy } from '../../../src/base/snappy.ts';
import type { FileReader } from '../../adapters/file-reader.ts';
import { SECTOR_BYTES } from '../../adapters/journal-disk.ts';
import { ByteReader } from '../../adapters/leveldb-files/byte-reader.ts';
import { decodeList, LIST_HEAD_BYTES, listBytesOf, type Pointer } from './format.ts';

export class ValueFile {
  readonly path: string;
  /** It is 0 if the file is missing. */
  readonly sizeBytes: number;
  readonly #reader: FileReader;

  constructor(reader: FileReader, path: string, sizeBytes: number) {
    this.#reader = reader;
    this.path = path;
    this.sizeBytes = sizeBytes;
  }

  /** Returns the keys that the blocks before `endBytes` list, or null if one of those lists is lost. */
  async keys(endBytes: number): Promise<Uint8Array[] | null> {
    const keys: Uint8Array[] = [];
    for (let offset = 0; offset < endBytes; offset = Math.ceil(offset / SECTOR_BYTES) * SECTOR_BYTES) {
      const head = await this.#reader.read(this.path, offset, LIST_HEAD_BYTES);
      const listBytes = head === null ? 0 : listBytesOf(head);
      const isInside = offset + listBytes <= this.sizeBytes;
      const list = isInside ? await this.#reader.read(this.path, offset, listBytes) : null;
      const listed = list === null ? null : decodeList(list);
      if (listed === null) return null;
      offset += listBytes;
      for (const { key, storedBytes } of listed) {
        keys.push(key);
        offset += storedBytes;
      }
    }
    return keys;
  }

  /** Returns null if the disk fails to read the value. */
  async read({ offset, storedBytes, sizeBytes }: Pointer): Promise<Uint8Array | null> {
    const stored = await this.#reader.read(this.path, offset, storedBytes);
    return stored === null || storedBytes === sizeBytes ? stored : decompress(stored, sizeBytes);
  }
}

/** Returns zeros if the bytes are too damaged to be decompressed. */
export function decompress(stored: Uint8Array, sizeBytes: number, snappy: Snappy = nodeSnappy): Uint8Array {
  try {
    // The decoder allocates what the first bytes announce.
    const value = new ByteReader(stored).varint() === sizeBytes ? snappy.uncompress(stored) : null;
    return value ?? new Uint8Array(sizeBytes);
  } catch {
    return new Uint8Array(sizeBytes);
  }
}
