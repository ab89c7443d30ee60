/** Decides which numbers and defaults in a definition libSQL reads as our SQLite does. */
import { MAX_DIGITS, MAX_SAFE_PLACES } from './domains.ts';
import type { TypeAffinity, ExpressionTree } from './expression.ts';

/** libSQL's error grows with each place. Up to here it is below 1/128 of the distance between two doubles. */
const MAX_PLACES = 9;
const ERROR_BITS = 7;
const MANTISSA_BITS = 53;

/** Returns the type of a number's literal, or null if libSQL may read another value. */
export function typeOfNumber(text: string): 'integer' | 'real' | null {
  if (/^0x[\da-f]{1,16}$/i.test(text) || (/^\d+$/.test(text) && BigInt(text) < 2n ** 63n)) return 'integer';
  const match = /^(\d*)\.?(\d*)(?:e([-+]?\d{1,2}))?$/i.exec(text);
  if (match === null) return null;
  const [, whole = '', fraction = '', exponent = '0'] = match;
  if (whole.length + fraction.length > MAX_DIGITS || Number(text) > 10 ** MAX_DIGITS) return null;
  const places = fraction.length - Number(exponent);
  const digits = BigInt(whole + fraction);
  if (places <= MAX_SAFE_PLACES || digits === 0n) return 'real';
  return places <= MAX_PLACES && !isNearHalfway(digits, places) ? 'real' : null;
}

function isNearHalfway(digits: bigint, places: number): boolean {
  const bits = ((digits << 128n) / 10n ** BigInt(places)).toString(2);
  return /^(?:01+|10+)$/.test(bits.slice(MANTISSA_BITS, MANTISSA_BITS + ERROR_BITS));
}

/** A row that is older than its column has no value for it. SQLite then reads the default, if that is of this kind. */
export function isReadForOldRows(value: ExpressionTree): boolean {
  if (value.kind !== 'operation') return true;
  return /^(?:unary [-+]|CAST|COLLATE)/.test(value.name) && value.operands.every(isReadForOldRows);
}

/** SQLite converts such a default by rules of its own, which keep a number's spelling in some versions. */
export function isPlainDefault(value: ExpressionTree, affinity: TypeAffinity): boolean {
  if (value.kind === 'operation') {
    const [number] = value.operands;
    const isSigned = value.name.startsWith('unary') && number?.kind === 'number' && Number(number.text) !== 0;
    return isSigned && isPlainDefault(number, affinity);
  }
  if (value.kind === 'boolean') return affinity !== 'text';
  if (value.kind !== 'number') return true;
  // Without an affinity, libSQL reads 1.0 as an integer.
  if (affinity === 'blob' && value.text.includes('.') && Number.isInteger(Number(value.text))) return false;
  const spelling = affinity === 'text' ? /^(?:0|[1-9]\d*)(?:\.0|\.\d{0,2}[1-9])?$/ : /^\d+(?:\.\d+)?$/;
  return spelling.test(value.text) && typeOfNumber(value.text) !== null;
}
