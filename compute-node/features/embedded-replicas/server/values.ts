/**
 * The SQL values of libSQL's write proxy: a 32-bit tag, then eight bytes of number, or eight bytes of length
 * followed by the content. All numbers are little-endian.
 */
import { isUtf8 } from 'node:buffer';
import type { SqlValue } from '../../../engine/api.ts';
import { MalformedError } from '../../../server/hrana/protocol-error.ts';

const TAG = { null: 0, integer: 1, real: 2, text: 3, blob: 4 } as const;
const TAG_BYTES = 4;
const HEAD_BYTES = TAG_BYTES + 8;

export function encodeValue(value: SqlValue): Buffer {
  if (value === null) return Buffer.alloc(TAG_BYTES, TAG.null);
  const content = typeof value === 'string' ? Buffer.from(value) : typeof value === 'object' ? value : null;
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + (content?.length ?? 0));
  if (content !== null) {
    bytes.writeUInt32LE(typeof value === 'string' ? TAG.text : TAG.blob);
    bytes.writeBigUInt64LE(BigInt(content.length), TAG_BYTES);
    bytes.set(content, HEAD_BYTES);
  } else if (typeof value === 'bigint') {
    bytes.writeUInt32LE(TAG.integer);
    bytes.writeBigInt64LE(value, TAG_BYTES);
  } else {
    bytes.writeUInt32LE(TAG.real);
    bytes.writeDoubleLE(value as number, TAG_BYTES);
  }
  return bytes;
}

/** Throws BAD_REQUEST unless the bytes are exactly one value. */
export function decodeValue(data: Uint8Array): SqlValue {
  const bytes = Buffer.from(data.buffer, data.byteOffset, data.length);
  const tag = bytes.length < TAG_BYTES ? null : bytes.readUInt32LE();
  if (tag === TAG.null && bytes.length === TAG_BYTES) return null;
  if (tag === TAG.integer && bytes.length === HEAD_BYTES) return bytes.readBigInt64LE(TAG_BYTES);
  if (tag === TAG.real && bytes.length === HEAD_BYTES) return bytes.readDoubleLE(TAG_BYTES);
  const content = bytes.subarray(HEAD_BYTES);
  if (bytes.length >= HEAD_BYTES && bytes.readBigUInt64LE(TAG_BYTES) === BigInt(content.length)) {
    if (tag === TAG.blob) return new Uint8Array(content);
    if (tag === TAG.text && isUtf8(content)) return content.toString();
  }
  throw new MalformedError('an argument is not a null, an integer, a real, UTF-8 text or a blob');
}
