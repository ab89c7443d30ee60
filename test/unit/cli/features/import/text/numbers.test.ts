/** A number is read with its exact value, or not at all. */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { readNumber } from '../../../../../../cli/features/import/text/numbers.ts';
import { realText } from '../../../../../../compute-node/sql-client/literals.ts';

it('reads no number in other text', () => {
  const texts = [
    '',
    '-',
    '.',
    '1.2.3',
    '0x1F',
    'NaN',
    '1_000',
    '2024-01-31',
    '10:30',
    '12.5 kg',
    '１２',
    '1,2,3',
    '(5',
    '--5',
    '12 34',
  ];
  expect(texts.filter((text) => readNumber(text, '.') ?? readNumber(text, ','))).toEqual([]);
});

it('reads every integer and fraction in the forms in which programs print it', async () => {
  await fc.assert(
    fc.property(fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }), (value) => {
      expect(readNumber(String(value), '.')).toMatchObject({ value, isCode: false });
      expect(readNumber(value.toLocaleString('de'), ',')).toMatchObject({ value, isCode: false });
    }),
  );
  await fc.assert(
    fc.property(fc.double({ noNaN: true, noDefaultInfinity: true }), (value) => {
      fc.pre(value !== 0);
      for (const text of [realText(value), value.toExponential(16), value.toExponential(18)])
        expect(readNumber(text, '.'), text).toMatchObject({ value, isRounded: false });
    }),
  );
});
