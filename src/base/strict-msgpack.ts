/**
 * Encodes and decodes the MessagePack subset that Tidemark uses: null, booleans, unsigned integers, floats,
 * short strings, byte strings and arrays. msgpackr encodes. The decoder is here, because it must refuse everything
 * else, and because msgpackr's setup for each call costs more than a small value. A storage node decodes hundreds of
 * thousands of those when it starts.
 *
 * Invariants
 * 1. unpackStrict returns a value or throws TidemarkError CORRUPT. No input makes it throw anything else.
 * 2. The input bounds the size of the result: an array of n elements took at least n bytes.
 * 3. Byte strings in the result are views of the input, not copies.
 */
import { Packr, RESET_BUFFER_MODE } from 'msgpackr';
import { TidemarkError } from './errors.ts';
import { corrupt, MsgpackReader } from './msgpack-reader.ts';

const packr = new Packr({ useRecords: false, int64AsType: 'number' });

/** The maximum nesting of arrays. It exceeds what any Tidemark format needs. */
const MAX_DEPTH = 8;
/** Longer strings decode faster in native code. */
const SHORT_STRING_BYTES = 64;
/** One reused array of character codes for each length. */
const CHAR_CODES = Array.from({ length: SHORT_STRING_BYTES + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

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
  const reader = new MsgpackReader(bytes);
  const value = readValue(reader, bytes, 0);
  if (!reader.isAtEnd) throw corrupt(`${bytes.length - reader.at} bytes after the end of the value`);
  return value;
}

function readValue(reader: MsgpackReader, bytes: Uint8Array, depth: number): unknown {
  const token = bytes[reader.at];
  if (token === undefined) throw corrupt('value is truncated');
  if (token < 0x80) return reader.number(); // positive fixint
  if (token >= 0x90 && token <= 0x9f) return readArray(reader, bytes, depth);
  if (token >= 0xa0 && token <= 0xbf) return readText(reader, bytes);
  switch (token) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      reader.at += 1;
      return token === 0xc0 ? null : token === 0xc3;
    case 0xc4: // bin8
    case 0xc5: // bin16
    case 0xc6: // bin32
      reader.byteString();
      return viewOf(bytes, reader.start, reader.end);
    case 0xcb: // float64
    case 0xcc: // uint8
    case 0xcd: // uint16
    case 0xce: // uint32
      return reader.number();
    case 0xd9: // str8
    case 0xda: // str16
      return readText(reader, bytes);
    case 0xdc: // array16
    case 0xdd: // array32
      return readArray(reader, bytes, depth);
    default:
      throw corrupt(`type byte 0x${token.toString(16)} is not used in any Tidemark format`);
  }
}

function readArray(reader: MsgpackReader, bytes: Uint8Array, depth: number): unknown[] {
  if (depth >= MAX_DEPTH) throw corrupt('nested too deeply');
  const elements: unknown[] = [];
  for (let left = reader.arrayLength(); left > 0; left -= 1)
    elements.push(readValue(reader, bytes, depth + 1));
  return elements;
}

/** Leaves long texts to msgpackr, and those beyond ASCII, so that they decode exactly as it encoded them. */
function readText(reader: MsgpackReader, bytes: Uint8Array): string {
  const tokenAt = reader.at;
  reader.skipText();
  const { start, end } = reader;
  if (end - start <= SHORT_STRING_BYTES) {
    const codes = CHAR_CODES[end - start] as number[];
    let bits = 0;
    for (let at = start; at < end; at += 1) {
      const code = bytes[at] as number;
      codes[at - start] = code;
      bits |= code;
    }
    if (bits < 0x80) return String.fromCharCode(...codes);
  }
  try {
    return packr.unpack(viewOf(bytes, tokenAt, end));
  } catch (cause) {
    throw new TidemarkError('CORRUPT', 'MessagePack value could not be decoded', { cause });
  }
}

/** The view is a plain Uint8Array even if the input is a Buffer. */
function viewOf({ buffer, byteOffset }: Uint8Array, start: number, end: number): Uint8Array {
  return new Uint8Array(buffer, byteOffset + start, end - start);
}
