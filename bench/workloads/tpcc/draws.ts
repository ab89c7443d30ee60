/** TPC-C's random values: non-uniform numbers (clause 2.1.6), and names and texts (clause 4.3.2). */
import { anyId, payload } from '../rows.ts';
import type { Scale } from './tables.ts';

const SYLLABLES = ['BAR', 'OUGHT', 'ABLE', 'PRI', 'PRES', 'ESE', 'ANTI', 'CALLY', 'ATION', 'EING'];
const LAST_NAMES = SYLLABLES.length ** 3;
/**
 * The constants of the non-uniform distribution. The one for names differs between loading and running, by
 * the amount that the standard requires.
 */
const CUSTOMER_CONSTANT = 259;
const ITEM_CONSTANT = 7_911;
const NAME_CONSTANTS = { filling: 157, running: 223 };

/** Returns a random integer in the range, including both ends. */
export function between(from: number, to: number): number {
  return from - 1 + anyId(to - from + 1);
}

export function text(fromChars: number, toChars: number): string {
  return payload(between(fromChars, toChars));
}

export function digits(count: number): string {
  return Array.from({ length: count }, () => between(0, 9)).join('');
}

/** The standard's NURand. `spread` is one less than a power of two, and controls the skew. */
function skewed(spread: number, from: number, to: number, constant: number): number {
  return (((between(0, spread) | between(from, to)) + constant) % (to - from + 1)) + from;
}

export function anyCustomer({ customersPerDistrict }: Scale): number {
  return skewed(1_023, 1, customersPerDistrict, CUSTOMER_CONSTANT);
}

export function anyItem({ items }: Scale): number {
  return skewed(8_191, 1, items, ITEM_CONSTANT);
}

/** Returns a random last name that exists in every district. */
export function anyLastName(scale: Scale, when: keyof typeof NAME_CONSTANTS): string {
  return lastName(skewed(255, 0, lastNames(scale) - 1, NAME_CONSTANTS[when]));
}

/** Returns the number of distinct last names. The first customers get them in order. */
export function lastNames({ customersPerDistrict }: Scale): number {
  return Math.min(LAST_NAMES, customersPerDistrict);
}

export function lastName(number: number): string {
  return [Math.floor(number / 100), Math.floor(number / 10) % 10, number % 10]
    .map((digit) => SYLLABLES[digit])
    .join('');
}

/** Returns a random warehouse other than `home`, if there is one. */
export function otherWarehouse({ warehouses }: Scale, home: number): number {
  if (warehouses === 1) return home;
  const other = anyId(warehouses - 1);
  return other < home ? other : other + 1;
}

/** Returns true with a probability of `share` per cent. */
export function percent(share: number): boolean {
  return anyId(100) <= share;
}
