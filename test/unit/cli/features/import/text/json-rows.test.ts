/** Reads rows from JSON files that are split at any position, and compares them with JSON.parse. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { JsonRowParser } from '../../../../../../cli/features/import/text/json.ts';
import { JsonNumber } from '../../../../../../compute-node/server/hrana/exact-json.ts';

function rowsOf(text: string, step: number): unknown[] {
  const parser = new JsonRowParser();
  const rows = [];
  for (let i = 0; i < text.length; i += step) rows.push(...parser.push(text.slice(i, i + step)));
  parser.end();
  return rows.map(({ object }) => object);
}

/** Rounds exact numbers to doubles, as JSON.parse does. */
function rounded(value: unknown): unknown {
  if (value instanceof JsonNumber) return Number(value.digits);
  if (Array.isArray(value)) return value.map(rounded);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, inner]) => [name, rounded(inner)]));
}

describe('rows of JSON', () => {
  const objects = fc.array(fc.dictionary(fc.string(), fc.jsonValue({ maxDepth: 2 })), { maxLength: 5 });

  it('are the elements of an array, however the input is split', async () => {
    await fc.assert(
      fc.property(objects, fc.integer({ min: 1, max: 9 }), fc.constantFrom(0, 2), (values, step, indent) => {
        const text = JSON.stringify(values, null, indent);
        expect(rounded(rowsOf(text, step))).toEqual(JSON.parse(text));
      }),
    );
  });

  it('are the objects of a file with one per line', async () => {
    await fc.assert(
      fc.property(objects, fc.integer({ min: 1, max: 9 }), (values, step) => {
        if (values.length === 0) return;
        const text = values.map((value) => JSON.stringify(value)).join('\n');
        expect(rounded(rowsOf(text, step))).toEqual(values.map((value) => JSON.parse(JSON.stringify(value))));
      }),
    );
  });

  it.each([
    ['[{"a":1}', /not closed/],
    ['{"a":1', /not closed/],
    ['', /no JSON/],
    ['[1]', /expected an object, but found "1"/],
    ['[{"a":1},]', /unexpected "]"/],
    ['[{"a":1} {"a":2}]', /comma is missing/],
    ['[,{"a":1}]', /comma/],
    ['[{"a":1}] x', /after the end of the array/],
    ['[\n{"a":1},\n{"a" 1}]', /line 3/],
    ['hello', /but found "h"/],
  ])('%j is refused', (text, message) => {
    expect(() => rowsOf(text, 3)).toThrow(message);
  });
});

it('numbers keep their digits', () => {
  const [row] = rowsOf('[{"a":9007199254740993,"b":[-12345678901234567890],"c":1.5e300,"d":12,"e":1.0}]', 4);
  expect(row).toEqual({
    a: new JsonNumber('9007199254740993'),
    b: [new JsonNumber('-12345678901234567890')],
    c: new JsonNumber('1.5e300'),
    d: 12,
    e: new JsonNumber('1.0'),
  });
});
