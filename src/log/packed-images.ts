/**
 * A *packed* image is a page in Snappy's raw format, and is recognized by being shorter than a page. From level
 * `packedImages` on, the writer packs the images of a bulk write once. Storage nodes store, copy and serve those bytes,
 * and the compute node that reads the page unpacks them.
 */
import { TidemarkError } from '../base/errors.ts';
import { PAGE_SIZE_BYTES } from '../base/limits.ts';
import type { Snappy } from '../base/snappy.ts';
import type { PageChange } from './record.ts';

/** A commit with this many records is a bulk write. A smaller one is not delayed by compression. */
export const BULK_RECORDS = 16;
/** An image stays as it is unless packing saves an eighth, because each read has to unpack it. */
const MAX_PACKED_BYTES = (PAGE_SIZE_BYTES * 7) / 8;
/** A block of Snappy begins with its size in groups of seven bits. These two bytes say 4,096. */
const HEADER = [0x80, PAGE_SIZE_BYTES >>> 7] as const;
const MAX_HEADER_BYTES = 5;
/** This stands for a page of zeros, which truncation and erasure write in masses. Snappy needs 195 bytes, and none of its blocks is this short. */
const ZEROS = Uint8Array.of(...HEADER, 0);

export function isPacked(image: Uint8Array): boolean {
  return isPackedAt(image, 0, image.length);
}

export function isPackedAt(bytes: Uint8Array, start: number, end: number): boolean {
  const isShort = end - start > HEADER.length && end - start < PAGE_SIZE_BYTES;
  return isShort && bytes[start] === HEADER[0] && bytes[start + 1] === HEADER[1];
}

export function isAllZeros(bytes: Uint8Array): boolean {
  for (let at = 0; at < bytes.length; at += 1) if (bytes[at] !== 0) return false;
  return true;
}

export class ImageCodec {
  readonly #snappy: Snappy;
  #joined = new Uint8Array(0);

  constructor(snappy: Snappy) {
    this.#snappy = snappy;
  }

  /** Returns the page itself if packing does not pay. */
  pack(page: Uint8Array): Uint8Array {
    if (isAllZeros(page)) return ZEROS.slice();
    const packed = this.#snappy.compress(page);
    return packed.length <= MAX_PACKED_BYTES ? packed : page;
  }

  packed(change: PageChange): PageChange {
    return change.kind === 'image'
      ? { page: change.page, kind: 'image', body: this.pack(change.body) }
      : change;
  }

  /** Returns the image itself unless it is packed. Throws CORRUPT if it is malformed. */
  unpack(image: Uint8Array): Uint8Array {
    if (isCompressed(image)) return this.#uncompress(image, PAGE_SIZE_BYTES);
    return isPacked(image) ? new Uint8Array(PAGE_SIZE_BYTES) : image;
  }

  unpacked<Change extends PageChange>(change: Change): Change {
    return change.kind === 'image' ? { ...change, body: this.unpack(change.body) } : change;
  }

  /** Like `unpack`, in one call. Snappy's references are relative, so the images can be joined under one header. */
  unpackAll(images: readonly Uint8Array[]): readonly Uint8Array[] {
    const packed = images.filter(isCompressed);
    if (packed.length < 2) return images.map((image) => this.unpack(image));
    const sizeBytes = packed.length * PAGE_SIZE_BYTES;
    if (this.#joined.length < sizeBytes + MAX_HEADER_BYTES)
      this.#joined = new Uint8Array(sizeBytes + MAX_HEADER_BYTES);
    const joined = this.#joined;
    let end = MAX_HEADER_BYTES;
    for (const image of packed) end += image.length - HEADER.length;
    // Copying backwards lets each image overwrite the header of the next, which saves a view for each.
    for (let at = end, i = packed.length - 1; i >= 0; i -= 1) {
      const image = packed[i] as Uint8Array;
      joined.set(image, at - image.length);
      at -= image.length - HEADER.length;
    }
    const header: number[] = [];
    for (let left = sizeBytes; left > 0; left >>>= 7) header.push((left & 0x7f) | (left >= 0x80 ? 0x80 : 0));
    const start = MAX_HEADER_BYTES - header.length;
    joined.set(header, start);
    const { buffer, byteOffset } = this.#uncompress(joined.subarray(start, end), sizeBytes);
    let next = 0;
    return images.map((image) =>
      isCompressed(image)
        ? new Uint8Array(buffer, byteOffset + PAGE_SIZE_BYTES * next++, PAGE_SIZE_BYTES)
        : this.unpack(image),
    );
  }

  #uncompress(bytes: Uint8Array, sizeBytes: number): Uint8Array {
    try {
      const { buffer, byteOffset } = this.#snappy.uncompress(bytes);
      // The addon returns a Buffer, whose `slice` does not copy.
      return new Uint8Array(buffer, byteOffset, sizeBytes);
    } catch (cause) {
      throw new TidemarkError('CORRUPT', 'a page image cannot be unpacked', { cause });
    }
  }
}

function isCompressed(image: Uint8Array): boolean {
  return isPacked(image) && !(image.length === ZEROS.length && image[HEADER.length] === 0);
}
