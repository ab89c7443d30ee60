import { expect, it } from 'vitest';
import { killedText, statementsText } from '../../../../cli/reports/statements-report.ts';
import { styleFor } from '../../../../cli/terminal/style.ts';

const style = styleFor(false, {});
const statement = {
  id: 'k7m2qxab-12',
  volume: 'main@lsn:7',
  ageMs: 61_000,
  waitsFor: 'client' as const,
  sql: `SELECT *\n  FROM t -- \u001b[2J\n${'x'.repeat(100)}`,
};

it('shows the oldest statements, each on one line without control characters', () => {
  const text = statementsText([statement, ...Array.from({ length: 30 }, () => statement)], style);
  const lines = text.split('\n');
  expect(lines.slice(1, 4)).toEqual([
    'Running statements',
    '  id           volume            age  waits for  statement',
    `  k7m2qxab-12  main@lsn:7  1 min 1 s  client     SELECT * FROM t -- \\x1b[2J ${'x'.repeat(52)}…`,
  ]);
  expect(lines.at(-2)).toBe('  and 11 more that started later');
  expect(statementsText([], style)).toBe('');
});

it('reports whether a killed statement has ended', () => {
  expect(killedText({ ...statement, sql: 'SELECT 1', ended: true })).toBe(
    'Cancelled k7m2qxab-12 of volume main@lsn:7, after 1 min 1 s: SELECT 1\n',
  );
  expect(killedText({ ...statement, ended: false })).toMatch(
    /^Cancellation requested, but the statement is still running: k7m/,
  );
});
