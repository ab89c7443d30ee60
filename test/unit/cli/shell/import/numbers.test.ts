/** A field is a number only if it formats back to the same text. */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { realText } from '../../../../../compute-node/features/dump/literals.ts';
import { kindOf, withPoint } from '../../../../../cli/shell/import/numbers.ts';

it.each([
  ['integer', ['0', '7', '-12', '9223372036854775807', '-9223372036854775808']],
  ['real', ['0.5', '-12.25', '0.30000000000000004']],
  ['whole-real', ['1.0', '-300.0']],
  ['comma', ['12,50', '-0,5', '1.234,5']],
  [
    'number-like',
    [
      '007',
      '+5',
      '1.10',
      '-0',
      '-0.0',
      '1e5',
      '2E3',
      '.5',
      '5.',
      ' 5',
      '5 ',
      '9223372036854775808',
      '0.1000000000000000055',
    ],
  ],
  [
    'text',
    [
      '',
      '-',
      '1.2.3',
      '0x1F',
      'Inf',
      'NaN',
      'Infinity',
      '1_000',
      '2024-01-31',
      '10:30',
      '1 000',
      '12.5 kg',
      '１２',
      '1,2,3',
      '1,234.5',
    ],
  ],
])('%s', (kind, texts) => {
  expect(texts.map((text) => [text, kindOf(text)])).toEqual(texts.map((text) => [text, kind]));
});

it('accepts every integer and fraction in the form in which it is displayed', () => {
  fc.assert(
    fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), (value) => {
      expect(kindOf(String(value))).toBe('integer');
    }),
  );
  fc.assert(
    fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (value) => {
      const text = realText(value);
      if (text.includes('e') || Object.is(value, -0)) return;
      expect(kindOf(text)).toBe(Number.isInteger(value) ? 'whole-real' : 'real');
    }),
  );
});

it('reads points as thousands separators if the comma is the decimal separator', () => {
  expect(['1.234', '12,5', '1.234.567,89', '1.5', '12'].map((text) => kindOf(text, ','))).toEqual([
    'grouped',
    'comma',
    'comma',
    'text',
    'integer',
  ]);
  expect(withPoint('-1.234.567,89')).toBe(-1234567.89);
});
