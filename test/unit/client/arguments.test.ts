import { expect, it } from 'vitest';
import { toSqlValue, toStatement } from '../../../client/arguments.ts';

it('binds the value that was given, or none', () => {
  expect([2n ** 63n - 1n, -0, 'a\0b🐟', true, null].map(toSqlValue)).toEqual([
    2n ** 63n - 1n,
    -0,
    'a\0b🐟',
    1n,
    null,
  ]);
  // This is half of an emoji's surrogate pair.
  const half = '🐟'.slice(0, 1);
  for (const value of [half, 2n ** 63n, Number.NaN, Number.POSITIVE_INFINITY]) {
    expect(() => toSqlValue(value)).toThrow(RangeError);
  }
  expect(() => toStatement(`select '${half}'`)).toThrow(RangeError);
});
