/** Converts between the values of records, whose text is in bytes, and the values of statements. */
import type { SqlValue } from '../../engine/api.ts';
import type { RawValue } from '../../engine/database-file/record.ts';
import { decodeExactText, encodeExactText } from '../../engine/exact-text.ts';

/** Converts a value to the form in which it is bound to a statement. */
export function toSqlValue(value: RawValue): SqlValue {
  switch (value.kind) {
    case 'null':
      return null;
    case 'text':
      return decodeExactText(value.bytes);
    case 'blob':
      return value.bytes;
    default:
      return value.value;
  }
}

export function toRawValue(value: SqlValue): RawValue {
  if (value === null) return { kind: 'null' };
  if (typeof value === 'bigint') return { kind: 'integer', value };
  if (typeof value === 'number') return { kind: 'real', value };
  if (typeof value === 'string') return { kind: 'text', bytes: encodeExactText(value) };
  return { kind: 'blob', bytes: value };
}
