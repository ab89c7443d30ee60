/** Implements the Snappy port with the addon. If that has no binary for the platform, nothing is compressed. */
import { createRequire } from 'node:module';
import { type Snappy, softSnappy } from '../base/snappy.ts';
import { ImageCodec } from '../log/packed-images.ts';

interface Addon {
  compressSync(bytes: Uint8Array): Uint8Array;
  uncompressSync(bytes: Uint8Array): Uint8Array;
}

export function loadSnappy(load: (name: string) => unknown = createRequire(import.meta.url)): Snappy {
  try {
    const addon = load('snappy') as Addon;
    return {
      compress: (bytes) => addon.compressSync(bytes),
      uncompress: (bytes) => addon.uncompressSync(bytes),
    };
  } catch {
    return softSnappy;
  }
}

let loaded: Snappy | null = null;

/** The addon is loaded on first use. */
function snappy(): Snappy {
  loaded ??= loadSnappy();
  return loaded;
}

export const nodeSnappy: Snappy = {
  compress: (bytes) => snappy().compress(bytes),
  uncompress: (bytes) => snappy().uncompress(bytes),
};

export const nodeImages: ImageCodec = new ImageCodec(nodeSnappy);
