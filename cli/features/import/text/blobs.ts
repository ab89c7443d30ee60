/**
 * Reads blobs back from text: hexadecimal in CSV and base64 in JSON, as the shell and the console write them.
 * The text alone does not show that it is a blob, so the column's type or the user must say so.
 */
import type { SqlValue } from '../../../../compute-node/engine/api.ts';

export type BlobEncoding = 'hexadecimal' | 'base64';

/** SQLite's rules of affinity give a type with one of these words to integers or text, whatever else it says. */
const OUTRANKS_BLOB = /int|char|clob|text/i;
/** Other databases' names for blobs count as whole words, because BINARY_DOUBLE holds numbers. */
const BINARY_TYPE = /blob|^(?:long\s*)?(?:(?:var)?binary|bytea)\b(?!.*(?:real|floa|doub))/i;
const VECTOR_TYPE = /^(?:F(?:1BIT|8|B?16|32|64)_BLOB|FLOAT(?:1BIT|8|B?16|32|64))\s*\(\s*\d+\s*\)$/i;
/** The console exports a blob as `x'00ff'` in CSV and as `{"base64":"AP8="}` in JSON. These match both forms. */
const WRAPPED = { hexadecimal: /^x'([^']*)'$/i, base64: /^\{"base64":"([^"]*)"\}$/ } as const;
const NOT_HEX = /[^\da-f]/i;
const NOT_BASE64 = /[^\da-z+/]/i;

export function isVectorType(type: string): boolean {
  return VECTOR_TYPE.test(type);
}

export function isBlobType(type: string): boolean {
  return (BINARY_TYPE.test(type) && !OUTRANKS_BLOB.test(type)) || isVectorType(type);
}

export function isEncodedBlob(text: string, encoding: BlobEncoding): boolean {
  return digitsOf(text, encoding) !== null;
}

/** Returns the blob that a value encodes, or else the value itself. It also runs in browsers. */
export function decodeBlob(value: SqlValue, encoding: BlobEncoding): SqlValue {
  const digits = typeof value === 'string' ? digitsOf(value, encoding) : null;
  if (digits === null) return value;
  const binary = encoding === 'base64' ? atob(digits) : null;
  const bytes = new Uint8Array(binary?.length ?? digits.length / 2);
  for (let i = 0; i < bytes.length; i++)
    bytes[i] = binary?.charCodeAt(i) ?? Number.parseInt(digits.slice(2 * i, 2 * i + 2), 16);
  return bytes;
}

export function encodeBlob(bytes: Uint8Array, encoding: BlobEncoding): string {
  if (encoding === 'base64') return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
}

/** Returns the digits of an encoded blob, or null if the text is none. */
function digitsOf(text: string, encoding: BlobEncoding): string | null {
  const digits = WRAPPED[encoding].exec(text)?.[1] ?? text;
  if (encoding === 'hexadecimal') return digits.length % 2 === 0 && !NOT_HEX.test(digits) ? digits : null;
  const padding = digits.endsWith('==') ? 2 : Number(digits.endsWith('='));
  return digits.length % 4 === 0 && !NOT_BASE64.test(digits.slice(0, digits.length - padding))
    ? digits
    : null;
}
