import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { Budget, MIN_RESULT_BYTES } from '../../../../../cli/features/mcp/budget.ts';

const text = fc
  .tuple(fc.constantFrom('a', '"', '\u0000', 'é', '😀'), fc.nat(1_500))
  .map(([unit, count]) => unit.repeat(count));

it('keeps the first rows within both limits, and says so exactly if anything is missing', async () => {
  const property = fc.property(
    fc.array(text, { maxLength: 12 }),
    fc.integer({ min: 1, max: 12 }),
    (texts, maxRows) => {
      const budget = new Budget({ maxRows, maxBytes: MIN_RESULT_BYTES });
      const all = texts.map((value, i) => [i, value]);
      const rows: [number, unknown][] = [];
      for (const row of all) budget.add(rows, row);
      expect(rows.length).toBeLessThanOrEqual(maxRows);
      expect(Buffer.byteLength(JSON.stringify({ cut: budget.cut, rows }))).toBeLessThanOrEqual(
        MIN_RESULT_BYTES,
      );
      expect(rows.map(([i]) => i)).toEqual([...rows.keys()]);
      expect(budget.cut === false).toBe(JSON.stringify(rows) === JSON.stringify(all));
    },
  );
  await fc.assert(property);
});

it('gives the true start and size of a shortened text or blob', () => {
  const rows: unknown[] = [];
  const row = [`a${'😀'.repeat(2_000)}`, { blob: Buffer.alloc(9_001).toString('base64') }];
  new Budget({ maxRows: 1, maxBytes: MIN_RESULT_BYTES }).add(rows, row);
  expect(rows).toEqual([
    [
      { start: `a${'😀'.repeat(99)}`, totalBytes: 8_001 },
      { blob: { start: 'A'.repeat(200), totalBytes: 9_001 } },
    ],
  ]);
});
