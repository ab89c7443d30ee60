/**
 * The port for Snappy's raw format (google/snappy, format_description.txt), and a decoder for it in plain JavaScript.
 * Page images and LevelDB's blocks are compressed in that format.
 */
import { TidemarkError } from './errors.ts';

export interface Snappy {
  /** The result may be no shorter than the input, and is then of no use. */
  compress(bytes: Uint8Array): Uint8Array;
  /** Throws if the input is malformed. */
  uncompress(bytes: Uint8Array): Uint8Array;
}

/** It reads what other machines have compressed, and compresses nothing. */
export const softSnappy: Snappy = { compress: (bytes) => bytes, uncompress: uncompressSnappy };

/** The size at the start of a block has at most 32 bits, in groups of seven. */
const MAX_HEADER_BYTES = 5;

/** Decompresses a block. Throws CORRUPT if it is malformed. */
export function uncompressSnappy(bytes: Uint8Array): Uint8Array {
  let sizeBytes = 0;
  let from = 0;
  for (let byte = 0x80; byte >= 0x80; from += 1) {
    if (from >= Math.min(bytes.length, MAX_HEADER_BYTES)) throw formatFault('an invalid uncompressed size');
    byte = bytes[from] as number;
    sizeBytes += (byte & 0x7f) * 128 ** from;
  }
  // One input byte yields at most 64 output bytes, apart from a few at the start.
  if (sizeBytes > bytes.length * 64 + 64) throw formatFault('an invalid uncompressed size');
  const out = new Uint8Array(sizeBytes);
  let to = 0;
  const need = (count: number): void => {
    if (from + count > bytes.length) throw formatFault('compressed data ends too early');
  };
  while (from < bytes.length) {
    const tag = bytes[from++] as number;
    let length: number;
    let offset: number;
    switch (tag & 3) {
      case 0: {
        length = tag >>> 2;
        if (length >= 60) {
          const extra = length - 59;
          need(extra);
          length = 0;
          for (let i = extra - 1; i >= 0; i -= 1) length = length * 256 + (bytes[from + i] as number);
          from += extra;
        }
        length += 1;
        need(length);
        if (to + length > sizeBytes) throw formatFault('compressed data is too long');
        out.set(bytes.subarray(from, from + length), to);
        from += length;
        to += length;
        continue;
      }
      case 1:
        need(1);
        length = 4 + ((tag >>> 2) & 7);
        offset = ((tag >>> 5) << 8) | (bytes[from++] as number);
        break;
      case 2:
        need(2);
        length = (tag >>> 2) + 1;
        offset = (bytes[from] as number) | ((bytes[from + 1] as number) << 8);
        from += 2;
        break;
      default:
        need(4);
        length = (tag >>> 2) + 1;
        offset = new DataView(bytes.buffer, bytes.byteOffset).getUint32(from, true);
        from += 4;
    }
    if (offset === 0 || offset > to)
      throw formatFault('compressed data refers to an offset before its start');
    if (to + length > sizeBytes) throw formatFault('compressed data is too long');
    if (offset >= length) {
      out.copyWithin(to, to - offset, to - offset + length);
      to += length;
    } else {
      // The source overlaps the output, so copy byte by byte.
      for (const end = to + length; to < end; to += 1) out[to] = out[to - offset] as number;
    }
  }
  if (to !== sizeBytes) throw formatFault('compressed data is too short');
  return out;
}

function formatFault(what: string): TidemarkError {
  return new TidemarkError('CORRUPT', what);
}
