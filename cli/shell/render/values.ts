/** Formats SQL values for display. */
import type { SqlValue } from '../../../compute-node/engine/api.ts';
import { printable } from '../../terminal/width.ts';
import { hex, realText } from '../../../compute-node/sql-client/literals.ts';

/** The number of blob bytes that a table cell shows before it is truncated. */
const SHOWN_BLOB_BYTES = 32;

/** Formats a table cell. Text that equals the NULL marker is quoted, so that it is not mistaken for NULL. */
export function cellText(value: SqlValue, nullText: string): string {
  if (value === null) return nullText;
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return realText(value);
  if (typeof value === 'string') return value === nullText && value !== '' ? `'${value}'` : printable(value);
  if (value.length <= SHOWN_BLOB_BYTES) return `x'${hex(value)}'`;
  return `x'${hex(value.subarray(0, SHOWN_BLOB_BYTES))}…' (${value.length} bytes)`;
}

/** Formats a value without quotes, as list and CSV modes print it. Blobs become hex. */
export function rawText(value: Exclude<SqlValue, null>): string {
  if (typeof value === 'string') return value;
  if (typeof value === 'bigint') return value.toString();
  if (typeof value === 'number') return realText(value);
  return hex(value);
}
