/** SQL values as text for people. */
import type { SqlValue } from '../../compute-node/engine/api.ts';
import { printable } from '../terminal/width.ts';
import { hex, realText } from '../../compute-node/dump/literals.ts';

/** Blob bytes shown before a table cell is cut short. */
const SHOWN_BLOB_BYTES = 32;

export function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64');
}

/** For a cell of a table. Text that looks like the NULL marker is quoted, so that NULL is never mistaken. */
export function cellText(value: SqlValue, nullText: string): string {
  if (value === null) return nullText;
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return realText(value);
  if (typeof value === 'string') return value === nullText && value !== '' ? `'${value}'` : printable(value);
  if (value.length <= SHOWN_BLOB_BYTES) return `x'${hex(value)}'`;
  return `x'${hex(value.subarray(0, SHOWN_BLOB_BYTES))}…' (${value.length} bytes)`;
}

/** Undecorated text, as list and CSV modes give it: blobs as hex. */
export function rawText(value: Exclude<SqlValue, null>): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return realText(value);
  return hex(value);
}
