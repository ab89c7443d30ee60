/** Reads numbers as programs, spreadsheets and people write them: 12.50, 1e-7, 1,250.75, 1 200, $5, (3.00). */
export type Mark = '.' | ',';

export interface WrittenNumber {
  readonly value: bigint | number;
  /** The digits after the decimal mark. */
  readonly fraction: string;
  /** The currency or percent sign, `-` for a minus in another form such as (3.00), or else empty. */
  readonly unit: string;
  /** True for a form that only identifiers have: 007, +491701234567, or a whole number beyond 64 bits. */
  readonly isCode: boolean;
  /** True for a form that identifiers have too: +49, 1e5, 612 345 678. */
  readonly mayBeCode: boolean;
  /** True if `value` has lost digits. */
  readonly isRounded: boolean;
}

/**
 * As in SQLite's rules of affinity, INT outranks the words for text and blobs, and those outrank the rest. Other
 * types, such as DATETIME, have a numeric affinity too, but are meant for text as well.
 */
export const NUMERIC_TYPE =
  /int(?:eger|\d|\b)|^(?!.*(?:char|clob|text|blob)).*(?:real|floa|doub|\b(?:num|dec)|money|bool)/is;

const UNIT = String.raw`\p{Sc}|%|EUR|USD|GBP|CHF`;
const PARTS = new RegExp(
  String.raw`^([-+−(]?)(?:(${UNIT})\s?([-−]?))?([\d.,](?:[\d.,\s'’]*[\d.])?)([eE][+-]?\d+)?(?:\s?(${UNIT}))?([-)]?)$`,
  'u',
);
/** The whole part, the character between its groups, and the fraction. India groups as in 12,34,567. */
const DIGITS = {
  '.': /^(\d*|[1-9]\d{0,2}([,\s'’])\d{3}(?:\2\d{3})*|[1-9]\d?(?:,\d\d)+,\d{3})(?:\.(\d*))?$/,
  ',': /^(\d+|[1-9]\d{0,2}([.\s'’])\d{3}(?:\2\d{3})*)(?:,(\d+))?$/,
} as const;
const SMALL_INTEGER = /^(?:0|-?[1-9]\d{0,17})$/;
const PLAIN = { fraction: '', unit: '', isCode: false, mayBeCode: false, isRounded: false } as const;
/** A REAL keeps this many significant digits of any decimal number. */
const REAL_DIGITS = 15;
/** The most digits that `toExponential` writes. */
const MAX_DIGITS = 101;
const MIN_PHONE_DIGITS = 7;

/** Returns null if the text is no number with this decimal mark. The shell writes infinity as `Inf`. */
export function readNumber(text: string, mark: Mark): WrittenNumber | null {
  if (SMALL_INTEGER.test(text)) return { ...PLAIN, value: BigInt(text) };
  if (text === 'Inf' || text === '-Inf') return { ...PLAIN, value: Number(`${text}inity`) };
  const parts = PARTS.exec(text.trim());
  if (parts === null) return null;
  const [, lead = '', before = '', inner = '', body = '', exponent = '', after = '', end = ''] = parts;
  const [, grouped = '', between = ',', fraction] = DIGITS[mark].exec(body) ?? [];
  const whole = grouped.replaceAll(/\D/g, '');
  const sign = `${lead}${inner}${end}`;
  if ((whole === '' && !fraction) || !/^(?:[-+−]?|\(\))$/.test(sign)) return null;
  const minus = sign === '' || sign === '+' ? '' : '-';
  const isWhole = fraction === undefined && exponent === '';
  const integer = isWhole ? BigInt(`${minus}${whole}`) : null;
  const fits = integer !== null && BigInt.asIntN(64, integer) === integer;
  const value = fits ? integer : Number(`${minus}${whole}.${fraction ?? ''}${exponent}`);
  const isPhone = sign === '+' && whole.length >= MIN_PHONE_DIGITS;
  return {
    value,
    fraction: fraction ?? '',
    unit: `${before}${after}` || (end === '' ? '' : '-'),
    isCode: /^0\d/.test(whole) || (isWhole && (!fits || isPhone)),
    mayBeCode: sign === '+' || !/[.,]/.test(between) || /^e\d/i.test(exponent),
    isRounded: typeof value === 'number' && !keepsDigits(value, `${whole}${fraction ?? ''}`),
  };
}

/** A longer number is kept if it is a REAL that a program has printed, such as 0.10000000000000001. */
function keepsDigits(value: number, written: string): boolean {
  const digits = written.replace(/^0+/, '').replace(/(?<!0)0+$/, '');
  if (!Number.isFinite(value) || value === 0) return digits === '';
  if (digits.length <= REAL_DIGITS) return true;
  const printed = [undefined, Math.min(digits.length, MAX_DIGITS) - 1].map((count) =>
    value.toExponential(count).replaceAll(/e.*|\D/g, ''),
  );
  return printed.includes(digits);
}
