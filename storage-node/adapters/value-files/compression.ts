/**
 * Compresses single values with Snappy, so that a point read decompresses only its own page. If the addon has no
 * binary for the platform, nothing is compressed, and what another machine compressed is read in JavaScript.
 */
import { createRequire } from 'node:module';
import { ByteReader } from '../leveldb-files/byte-reader.ts';
import { uncompressSnappy } from '../leveldb-files/snappy.ts';

/** Compression must leave at most this share of the bytes. LevelDB has the same rule. */
export const WORTHWHILE_SHARE = 7 / 8;

interface Snappy {
  compressSync(bytes: Uint8Array): Uint8Array;
  uncompressSync(bytes: Uint8Array): Uint8Array | null;
}

export class Compression {
  readonly #load: (name: string) => unknown;
  #loaded: Snappy | null = null;

  constructor(load: (name: string) => unknown = createRequire(import.meta.url)) {
    this.#load = load;
  }

  /** Returns `value` itself if compression does not pay. */
  compress(value: Uint8Array): Uint8Array {
    const compressed = this.#snappy.compressSync(value);
    return compressed.length <= value.length * WORTHWHILE_SHARE ? compressed : value;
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
      this.#loaded = { compressSync: (bytes) => bytes, uncompressSync: uncompressSnappy };
    }
    return this.#loaded;
  }
}
