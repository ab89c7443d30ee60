/**
 * Decodes Hrana's `Value` into an SqlValue exactly, or throws. Integers are 64-bit strings, floats are
 * finite, and blobs are base64 in either alphabet, with or without padding.
 */
import type { SqlValue } from '../../engine/api.ts';
import { asObject, asText, mismatch } from './json-read.ts';
import { MalformedError } from './protocol-error.ts';

const INT64_MIN = -(2n ** 63n);
const INT64_MAX = 2n ** 63n - 1n;
const INTEGER = /^-?\d{1,19}$/;
const BASE64 = /^[A-Za-z0-9+/_-]*={0,2}$/;

export function decodeValue(json: unknown): SqlValue {
  const object = asObject(json, 'a value');
  switch (object.type) {
    case 'null':
      return null;
    case 'integer':
      return decodeInteger(object.value);
    case 'float': {
      const { value } = object;
      if (typeof value !== 'number') throw mismatch('a float value', 'a number', value);
      if (!Number.isFinite(value)) throw floatOutOfRange();
      return value;
    }
    case 'text':
      return asText(object.value, 'a text value');
    case 'blob':
      return decodeBlob(object.base64);
    default:
      throw new MalformedError(
        `${JSON.stringify(object.type)} is not a valid value type`,
        'use null, integer, float, text or blob',
      );
  }
}

function decodeInteger(value: unknown): bigint {
  // The Protobuf reader already produces bigints.
  if (typeof value === 'bigint') return value;
  // Some clients send small integers as numbers; nothing is lost by taking them.
  if (typeof value === 'number' && Number.isSafeInteger(value)) return BigInt(value);
  const integer = typeof value === 'string' ? int64(value) : null;
  if (integer !== null) return integer;
  throw new MalformedError(
    typeof value === 'string' && /^-?\d+$/.test(value)
      ? `the integer ${value.slice(0, 40)} does not fit in 64 bits`
      : 'an integer value must be a string of decimal digits',
  );
}

/** Returns null if `digits` is not an integer or does not fit in 64 bits. */
export function int64(digits: string): bigint | null {
  if (!INTEGER.test(digits)) return null;
  const integer = BigInt(digits);
  return integer > INT64_MAX || integer < INT64_MIN ? null : integer;
}

export function floatOutOfRange(): MalformedError {
  return new MalformedError('a float is outside the 64-bit range, or is not a number');
}

export function decodeBlob(base64: unknown): Uint8Array {
  if (base64 instanceof Uint8Array) return base64;
  if (typeof base64 !== 'string') throw mismatch('the base64 of a blob', 'a string', base64);
  const bytes = Buffer.from(base64, 'base64');
  // Buffer skips invalid characters, so check that the output accounts for every character.
  const digits = base64.endsWith('==')
    ? base64.length - 2
    : base64.endsWith('=')
      ? base64.length - 1
      : base64.length;
  if (
    digits % 4 === 1 ||
    bytes.length !== Math.floor((digits * 3) / 4) ||
    !BASE64.test(base64) ||
    !endsWhole(base64, digits, bytes)
  ) {
    throw new MalformedError('a blob is not valid base64');
  }
  return bytes;
}

/** Returns true if the bits after the last byte are zero. Otherwise the input was truncated. */
function endsWhole(base64: string, digits: number, bytes: Buffer): boolean {
  const lastDigits = digits % 4;
  if (lastDigits === 0) return true;
  const written = bytes.subarray(bytes.length - lastDigits + 1).toString('base64url');
  return written.at(-1) === base64[digits - 1]!.replace('+', '-').replace('/', '_');
}
