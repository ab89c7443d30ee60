/** Values in Hrana's encoding. Integers stay strings, because JavaScript would round them beyond 2^53. */
export type Value =
  | { readonly type: 'null' }
  | { readonly type: 'integer'; readonly value: string }
  | { readonly type: 'float'; readonly value: number }
  | { readonly type: 'text'; readonly value: string }
  | { readonly type: 'blob'; readonly base64: string };

export function text(value: string): Value {
  return { type: 'text', value };
}

export function integer(value: string | number): Value {
  return { type: 'integer', value: String(value) };
}
