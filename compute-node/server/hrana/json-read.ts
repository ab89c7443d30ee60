/** Type-checked accessors for parsed JSON. Unknown fields are ignored, as Hrana requires. */
import { isUtf8 } from 'node:buffer';
import { MalformedError } from './protocol-error.ts';

export type JsonObject = { readonly [name: string]: unknown };

const BYTE_ORDER_MARK = '\ufeff';

/** Parses a JSON object. `parse` may be a more exact replacement for JSON.parse. */
export function parseJson(text: string, parse: (text: string) => unknown = JSON.parse): JsonObject {
  let value: unknown;
  try {
    value = parse(text.startsWith(BYTE_ORDER_MARK) ? text.slice(1) : text);
  } catch (error) {
    if (error instanceof MalformedError) throw error;
    throw new MalformedError(`the message is not valid JSON: ${(error as Error).message}`);
  }
  return asObject(value, 'the message');
}

export function parseJsonBytes(bytes: Buffer, parse?: (text: string) => unknown): JsonObject {
  if (!isUtf8(bytes)) throw notUtf8(bytes);
  return parseJson(bytes.toString(), parse);
}

/** Invalid UTF-8 is refused because decoding it would change the text. */
function notUtf8(bytes: Buffer): MalformedError {
  const isUtf16 = bytes.subarray(0, 64).includes(0);
  return new MalformedError(
    `the message is not in UTF-8${isUtf16 ? ', but looks like UTF-16' : ''}`,
    'encode the JSON as UTF-8, and send binary data as a base64 blob',
  );
}

export function asObject(value: unknown, what: string): JsonObject {
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as JsonObject;
  throw mismatch(what, 'an object', value);
}

export function asArray(value: unknown, what: string): readonly unknown[] {
  if (Array.isArray(value)) return value;
  throw mismatch(what, 'an array', value);
}

export function asString(value: unknown, what: string): string {
  if (typeof value === 'string') return value;
  throw mismatch(what, 'a string', value);
}

/**
 * Returns a string that will be passed to SQLite. JSON can express a lone surrogate ("\\ud83d"), which UTF-8
 * cannot encode, so SQLite would receive different text.
 */
export function asText(value: unknown, what: string): string {
  const text = asString(value, what);
  if (text.isWellFormed()) return text;
  throw new MalformedError(
    `${what} contains an unpaired surrogate and is not valid Unicode`,
    'it was probably truncated in the middle of a character, such as an emoji: truncate it at a character boundary',
  );
}

export function asInt32(value: unknown, what: string): number {
  if (typeof value === 'number' && (value | 0) === value) return value;
  throw mismatch(what, 'a 32-bit integer', value);
}

export function asUint32(value: unknown, what: string): number {
  if (typeof value === 'number' && value >>> 0 === value) return value;
  throw mismatch(what, 'an unsigned 32-bit integer', value);
}

export function mismatch(what: string, expected: string, value: unknown): MalformedError {
  const got =
    value === undefined
      ? 'nothing'
      : value === null
        ? 'null'
        : Array.isArray(value)
          ? 'an array'
          : typeof value;
  return new MalformedError(`${what} must be ${expected}, but is ${got}`);
}
