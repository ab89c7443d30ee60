/**
 * Encodes and decodes the MessagePack subset that Tidemark uses: null, booleans, unsigned integers, floats,
 * short strings, byte strings and arrays. msgpackr does the work, but the input is first scanned to verify
 * that it holds nothing else. Hostile input therefore cannot make msgpackr allocate from a false count, reach
 * its extensions or build maps.
 *
 * Invariants
 * 1. unpackStrict returns a value or throws TidemarkError CORRUPT. No input makes it throw anything else.
 * 2. The input bounds the size of the result: an array of n elements took at least n bytes.
 * 3. Byte strings in the result are views of the input, not copies.
 */
import { Packr, RESET_BUFFER_MODE } from 'msgpackr';
import { TidemarkError } from './errors.ts';

const packr = new Packr({ useRecords: false, int64AsType: 'number' });

/** The maximum nesting of arrays. It exceeds what any Tidemark format needs. */
const MAX_DEPTH = 8;

/**
 * Encodes `value` into an exact-size array that shares no memory with msgpackr's pooled buffer. The result
 * starts with `headroomBytes` zero bytes for the caller's own header.
 */
export function packStrict(value: unknown, headroomBytes = 0): Uint8Array {
  // Reuse the same buffer for every call. By default msgpackr appends to its buffer, and allocates megabytes
  // again each time that fills up.
  const packed = packr.pack(value, RESET_BUFFER_MODE);
  const out = new Uint8Array(headroomBytes + packed.length);
  out.set(packed, headroomBytes);
  return out;
}

export function unpackStrict(bytes: Uint8Array): unknown {
  const end = walkValue(bytes, 0, 0);
  if (end !== bytes.length) throw corrupt(`${bytes.length - end} bytes after the end of the value`);
  try {
    // Pass a plain Uint8Array view, so that decoded byte strings are plain too and the caller's object is not
    // modified.
    return packr.unpack(new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  } catch (cause) {
    throw new TidemarkError('CORRUPT', 'MessagePack value could not be decoded', { cause });
  }
}

/** Returns where the value that starts at `at` ends. */
function walkValue(bytes: Uint8Array, at: number, depth: number): number {
  const token = bytes[at];
  if (token === undefined) throw corrupt('value is truncated');
  if (token < 0x80) return at + 1; // positive fixint
  if (token >= 0x90 && token <= 0x9f) return walkArray(bytes, at + 1, token & 0x0f, depth);
  if (token >= 0xa0 && token <= 0xbf) return skip(bytes, at + 1, token & 0x1f);
  switch (token) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      return at + 1;
    case 0xc4: // bin8
      return skip(bytes, at + 2, readLength(bytes, at + 1, 1));
    case 0xc5: // bin16
      return skip(bytes, at + 3, readLength(bytes, at + 1, 2));
    case 0xc6: // bin32
      return skip(bytes, at + 5, readLength(bytes, at + 1, 4));
    case 0xcb: // float64
      return skip(bytes, at + 1, 8);
    case 0xcc: // uint8
      return skip(bytes, at + 1, 1);
    case 0xcd: // uint16
      return skip(bytes, at + 1, 2);
    case 0xce: // uint32
      return skip(bytes, at + 1, 4);
    case 0xd9: // str8
      return skip(bytes, at + 2, readLength(bytes, at + 1, 1));
    case 0xda: // str16
      return skip(bytes, at + 3, readLength(bytes, at + 1, 2));
    case 0xdc: // array16
      return walkArray(bytes, at + 3, readLength(bytes, at + 1, 2), depth);
    case 0xdd: // array32
      return walkArray(bytes, at + 5, readLength(bytes, at + 1, 4), depth);
    default:
      throw corrupt(`type byte 0x${token.toString(16)} is not used in any Tidemark format`);
  }
}

function walkArray(bytes: Uint8Array, at: number, count: number, depth: number): number {
  if (depth >= MAX_DEPTH) throw corrupt('nested too deeply');
  // An oversized count stops at the end of the input, because every element takes at least one byte.
  let next = at;
  for (let i = 0; i < count; i += 1) next = walkValue(bytes, next, depth + 1);
  return next;
}

function readLength(bytes: Uint8Array, at: number, width: number): number {
  if (at + width > bytes.length) throw corrupt('length is truncated');
  let length = 0;
  for (let i = 0; i < width; i += 1) length = length * 256 + (bytes[at + i] as number);
  return length;
}

function skip(bytes: Uint8Array, at: number, length: number): number {
  const end = at + length;
  if (end > bytes.length) throw corrupt('value is truncated');
  return end;
}

function corrupt(what: string): TidemarkError {
  return new TidemarkError('CORRUPT', `malformed MessagePack: ${what}`);
}
