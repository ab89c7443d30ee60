/**
 * Decides which text values may be stored as numbers. A column of a new table is numeric only if every value
 * reads back exactly as written, which preserves versions (1.10), article numbers (1e5) and postcodes
 * (00501).
 */
import { realText } from '../../../compute-node/features/dump/literals.ts';

/**
 * The class of a text value. `integer` is a SQLite INTEGER in canonical form, `real` a REAL with a fraction,
 * and `whole-real` one like 2.0. `comma` has a decimal comma, and `grouped` is like 1.234 when the comma is
 * the decimal mark. `number-like` is a number that would read back differently, and `text` is not a number.
 */
export type Kind = 'integer' | 'real' | 'whole-real' | 'comma' | 'grouped' | 'number-like' | 'text';

const INTEGER = /^(?:0|-?[1-9]\d{0,18})$/;
const DECIMAL = /^-?\d+\.\d+$/;
const GROUPED = /^[+-]?\d{1,3}(?:\.\d{3})+$/;
const WITH_COMMA = /^[+-]?(?:\d+|\d{1,3}(?:\.\d{3})+),\d+$/;
const NUMBER_LIKE = /^\s*[+-]?(?:\d+\.?\d*|\.\d+)(?:[eE][+-]?\d+)?\s*$/;
const MAX_INTEGER = 2n ** 63n - 1n;
/** An integer with at most this many digits always fits in 64 bits. */
const SAFE_DIGITS = 18;

/** Classifies `text`. `decimal` is the decimal mark that the user specified, or null. */
export function kindOf(text: string, decimal: ',' | '.' | null = null): Kind {
  // Most non-numeric text is recognized by its first character.
  const first = text.charCodeAt(0);
  if (first > 0x39) return 'text';
  if (INTEGER.test(text))
    return text.length <= SAFE_DIGITS || fitsInteger(BigInt(text)) ? 'integer' : 'number-like';
  if (decimal === ',') return WITH_COMMA.test(text) ? 'comma' : GROUPED.test(text) ? 'grouped' : 'text';
  if (DECIMAL.test(text)) {
    const value = Number(text);
    // REAL columns keep whole numbers as integers, which have no negative zero.
    if (realText(value) !== text || Object.is(value, -0)) return 'number-like';
    return Number.isInteger(value) ? 'whole-real' : 'real';
  }
  if (WITH_COMMA.test(text)) return 'comma';
  return NUMBER_LIKE.test(text) ? 'number-like' : 'text';
}

function fitsInteger(value: bigint): boolean {
  return value <= MAX_INTEGER && value >= -MAX_INTEGER - 1n;
}

/** Parses a number with a decimal comma, so that `1.234,50` becomes 1234.5. */
export function withPoint(text: string): number {
  return Number(text.replaceAll('.', '').replace(',', '.'));
}

const PLAIN_NUMBER = /^([+-]?)(0|[1-9]\d*)?(?:\.(\d*))?(e[+-]?\d+)?$/i;
const COMMA_GROUPS = /^[+-]?[1-9]\d{0,2}(?:,\d{3})+(\.\d+)?$/;
/** A REAL keeps this many significant digits of any decimal number. */
export const REAL_DIGITS = 15;

/**
 * Parses text under `--numbers`, which may change how a number is written (12.50, +5, 1e5, 1,234.50) but
 * never its value. Returns null for non-numbers, leading zeros (postcodes) and values that would be rounded.
 */
export function numberIn(written: string, decimal: ',' | '.' | null): bigint | number | null {
  const text = withoutGroups(written.trim(), decimal);
  const match = text === null ? null : PLAIN_NUMBER.exec(text);
  if (text === null || match === null) return null;
  const [, , whole = '', fraction, exponent] = match;
  if (whole === '' && !fraction) return null;
  if (fraction === undefined && exponent === undefined)
    return fitsInteger(BigInt(text)) ? BigInt(text) : null;
  const value = Number(text);
  const digits = `${whole}${fraction ?? ''}`.replace(/^0+|0+$/g, '');
  const isInRange = Number.isFinite(value) && (value !== 0 || digits === '');
  return isInRange && (digits.length <= REAL_DIGITS || realText(value) === text) ? value : null;
}

/** Normalizes to a decimal point without thousands separators. Returns null if it contradicts `decimal`. */
function withoutGroups(text: string, decimal: ',' | '.' | null): string | null {
  if (decimal === ',') {
    if (WITH_COMMA.test(text) || GROUPED.test(text)) return text.replaceAll('.', '').replace(',', '.');
    return text.includes('.') ? null : text;
  }
  // 1,234 alone could have a decimal comma.
  const groups = COMMA_GROUPS.exec(text);
  return groups !== null && (decimal === '.' || groups[1] !== undefined) ? text.replaceAll(',', '') : text;
}
