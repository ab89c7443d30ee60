/**
 * Decodes and orders the values of SQLite records (sqlite.org/fileformat2.html, section 2.1), which make up
 * the keys of WITHOUT ROWID tables. The module is pure.
 *
 * Text stays in bytes, so that it compares as it does in SQLite. This build of SQLite writes only UTF-8.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { varint } from './btree-page.ts';

export type RawValue =
  | { readonly kind: 'null' }
  | { readonly kind: 'integer'; readonly value: bigint }
  | { readonly kind: 'real'; readonly value: number }
  | { readonly kind: 'text'; readonly bytes: Uint8Array }
  | { readonly kind: 'blob'; readonly bytes: Uint8Array };

export interface KeyColumn {
  readonly name: string;
  /** The collation: BINARY, NOCASE or RTRIM. A volume supports no others. */
  readonly collation: string;
  readonly isDescending: boolean;
}

/** Returns the first `count` values of a record. Throws CORRUPT if the record is malformed. */
export function decodeRecord(record: Uint8Array, count: number): readonly RawValue[] {
  const header = varint(record, 0);
  if (header === null) throw malformed();
  const headerEnd = Number(header.value);
  const values: RawValue[] = [];
  let at = header.end;
  let body = headerEnd;
  while (values.length < count) {
    // A record may omit columns that were added later, but those have defaults and are never key columns.
    const type = at < headerEnd ? varint(record, at) : null;
    if (type === null) throw malformed();
    at = type.end;
    const sizeBytes = sizeOf(type.value);
    if (body + sizeBytes > record.length) throw malformed();
    values.push(valueAs(type.value, record.subarray(body, body + sizeBytes)));
    body += sizeBytes;
  }
  return values;
}

/**
 * Returns the length of the prefix that holds the record's first `count` values. If `record` is too short to
 * determine that, the result is greater than `record.length`.
 */
export function prefixBytes(record: Uint8Array, count: number): number {
  const header = varint(record, 0);
  if (header === null) throw malformed();
  const headerEnd = Number(header.value);
  let end = headerEnd;
  let at = header.end;
  for (let i = 0; i < count && at < headerEnd; i += 1) {
    const type = varint(record, at);
    // The header itself continues in an overflow page.
    if (type === null) return Math.max(headerEnd, record.length + 1);
    end += sizeOf(type.value);
    at = type.end;
  }
  return end;
}

export function compareKeys(
  a: readonly RawValue[],
  b: readonly RawValue[],
  columns: readonly KeyColumn[],
): number {
  for (const [index, { collation, isDescending }] of columns.entries()) {
    const order = compareValues(a[index] as RawValue, b[index] as RawValue, collation);
    if (order !== 0) return isDescending ? -order : order;
  }
  return 0;
}

/** Orders NULL first, then numbers, then text by its collation, then blobs. */
function compareValues(a: RawValue, b: RawValue, collation: string): number {
  const byKind = RANK[a.kind] - RANK[b.kind];
  if (byKind !== 0) return byKind;
  if (a.kind === 'text' && b.kind === 'text') return compareText(a.bytes, b.bytes, collation);
  if (a.kind === 'blob' && b.kind === 'blob') return Buffer.compare(a.bytes, b.bytes);
  if (isNumber(a) && isNumber(b)) return a.value < b.value ? -1 : a.value > b.value ? 1 : 0;
  return 0;
}

const RANK = { null: 0, integer: 1, real: 1, text: 2, blob: 3 } as const;

function isNumber(value: RawValue): value is Extract<RawValue, { kind: 'integer' | 'real' }> {
  return value.kind === 'integer' || value.kind === 'real';
}

function compareText(a: Uint8Array, b: Uint8Array, collation: string): number {
  switch (collation.toUpperCase()) {
    case 'NOCASE':
      return Buffer.compare(folded(a), folded(b)) || a.length - b.length;
    case 'RTRIM':
      return Buffer.compare(trimmed(a), trimmed(b));
    default:
      return Buffer.compare(a, b);
  }
}

/** Converts ASCII letters to lower case. SQLite's NOCASE compares only the lengths after a shared NUL. */
function folded(bytes: Uint8Array): Uint8Array {
  const end = bytes.indexOf(0) + 1 || bytes.length;
  return bytes.subarray(0, end).map((byte) => (byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte));
}

function trimmed(bytes: Uint8Array): Uint8Array {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0x20) end -= 1;
  return bytes.subarray(0, end);
}

function sizeOf(type: bigint): number {
  if (type >= 12n) return Number((type - (type % 2n === 0n ? 12n : 13n)) / 2n);
  return [0, 1, 2, 3, 4, 6, 8, 8, 0, 0][Number(type)] ?? Number.POSITIVE_INFINITY;
}

function valueAs(type: bigint, bytes: Uint8Array): RawValue {
  if (type >= 12n) return { kind: type % 2n === 0n ? 'blob' : 'text', bytes };
  switch (Number(type)) {
    case 0:
      return { kind: 'null' };
    case 7:
      return {
        kind: 'real',
        value: new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength).getFloat64(0),
      };
    case 8:
      return { kind: 'integer', value: 0n };
    case 9:
      return { kind: 'integer', value: 1n };
    default: {
      let value = 0n;
      for (const byte of bytes) value = (value << 8n) | BigInt(byte);
      return { kind: 'integer', value: BigInt.asIntN(bytes.length * 8, value) };
    }
  }
}

function malformed(): TidemarkError {
  return new TidemarkError('CORRUPT', 'a database record is malformed');
}
