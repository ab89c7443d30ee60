/** Values in Hrana's encoding. Integers stay strings, because JavaScript would round them beyond 2^53. */
import { encodeBlob } from '../../cli/features/import/text/blobs.ts';
import type { HranaValue } from '../../client/remote/hrana-values.ts';
import type { SqlValue } from '../../compute-node/engine/api.ts';

export type Value = HranaValue;

export function text(value: string): Value {
  return { type: 'text', value };
}

export function integer(value: string | number): Value {
  return { type: 'integer', value: String(value) };
}

export function toHrana(value: SqlValue): Value {
  if (value === null) return { type: 'null' };
  if (typeof value === 'string') return text(value);
  if (typeof value === 'bigint') return integer(value.toString());
  if (typeof value === 'number') return { type: 'float', value };
  return { type: 'blob', base64: encodeBlob(value, 'base64') };
}

export function fromHrana(value: Value): SqlValue {
  if (value.type === 'null') return null;
  if (value.type === 'blob') return Uint8Array.from(atob(value.base64), (char) => char.charCodeAt(0));
  return value.type === 'integer' ? BigInt(value.value) : value.value;
}
