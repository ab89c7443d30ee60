/**
 * Represents arbitrary bytes as strings. SQLite stores any bytes that it is given as text, and diff, merge
 * and restore-rows must preserve them. A byte that is not part of a UTF-8 character becomes the lone
 * surrogate U+DC00 + byte, which no UTF-8 text decodes to (like Python's `surrogateescape`). Clients never
 * see such a string.
 */
import { isUtf8 } from 'node:buffer';

const ESCAPE_BASE = 0xdc00;
/** With the `u` flag, the second half of a surrogate pair does not match. */
const ESCAPE = /([\udc80-\udcff])/u;
/** Matches, in Latin-1, a lead byte with all its continuation bytes, or any other non-ASCII byte. */
const SEQUENCE = /[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3}|[\x80-\xff]/g;

export function decodeExactText(bytes: Uint8Array): string {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (isUtf8(buffer)) return buffer.toString('utf8');
  return buffer.toString('latin1').replaceAll(SEQUENCE, (sequence) => {
    const own = Buffer.from(sequence, 'latin1');
    return isUtf8(own)
      ? own.toString('utf8')
      : String.fromCharCode(...Array.from(own, (byte) => ESCAPE_BASE + byte));
  });
}

export function encodeExactText(text: string): Uint8Array {
  if (!hasEscapedBytes(text)) return Buffer.from(text, 'utf8');
  const bytes = Buffer.alloc(Buffer.byteLength(text));
  let length = 0;
  for (const [index, part] of text.split(ESCAPE).entries()) {
    if (index % 2 === 0) length += bytes.write(part, length, 'utf8');
    else length = bytes.writeUInt8(part.charCodeAt(0) - ESCAPE_BASE, length);
  }
  return bytes.subarray(0, length);
}

export function hasEscapedBytes(text: string): boolean {
  return !text.isWellFormed();
}
