/** Decompresses single values with Snappy. */
import { nodeSnappy } from '../../../src/adapters/snappy.ts';
import type { Snappy } from '../../../src/base/snappy.ts';
import { ByteReader } from '../leveldb-files/byte-reader.ts';

export class Compression {
  readonly #snappy: Snappy;

  constructor(snappy: Snappy = nodeSnappy) {
    this.#snappy = snappy;
  }

  /** Returns zeros if the bytes are too damaged to be decompressed. */
  decompress(stored: Uint8Array, sizeBytes: number): Uint8Array {
    try {
      // The decoder allocates what the first bytes announce.
      const value = new ByteReader(stored).varint() === sizeBytes ? this.#snappy.uncompress(stored) : null;
      return value ?? new Uint8Array(sizeBytes);
    } catch {
      return new Uint8Array(sizeBytes);
    }
  }
}
