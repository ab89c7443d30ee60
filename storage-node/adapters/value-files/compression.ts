/**
 * Decompresses single values with Snappy. If the addon has no binary for the platform, they are read in JavaScript.
 */
import { createRequire } from 'node:module';
import { ByteReader } from '../leveldb-files/byte-reader.ts';
import { uncompressSnappy } from '../leveldb-files/snappy.ts';

interface Snappy {
  uncompressSync(bytes: Uint8Array): Uint8Array | null;
}

export class Compression {
  readonly #load: (name: string) => unknown;
  #loaded: Snappy | null = null;

  constructor(load: (name: string) => unknown = createRequire(import.meta.url)) {
    this.#load = load;
  }

  /** Returns zeros if the bytes are too damaged to be decompressed. */
  decompress(stored: Uint8Array, sizeBytes: number): Uint8Array {
    try {
      // The decoder allocates what the first bytes announce.
      const value =
        new ByteReader(stored).varint() === sizeBytes ? this.#snappy.uncompressSync(stored) : null;
      return value ?? new Uint8Array(sizeBytes);
    } catch {
      return new Uint8Array(sizeBytes);
    }
  }

  get #snappy(): Snappy {
    try {
      this.#loaded ??= this.#load('snappy') as Snappy;
    } catch {
      this.#loaded = { uncompressSync: uncompressSnappy };
    }
    return this.#loaded;
  }
}
