/** Tests what a run takes out of the editor's text. */
import { describe, expect, it } from 'vitest';
import { addition, choose, statementsIn, unitsOf } from '../../../console/screens/sql/statements.ts';
import { indexOfByte } from '../../../console/screens/sql/summary.ts';

/** `|` marks the cursor. */
function chosenIn(marked: string): string {
  const at = marked.indexOf('|');
  const { pieces, doubt } = choose(marked.replace('|', ''), { from: at, to: at });
  return doubt ?? pieces.map(({ sql }) => sql).join(' ');
}

describe('the cursor', () => {
  it.each([
    ['SELECT 1; |\nDELETE FROM t;', 'SELECT 1;'],
    ['SELECT 1; -- a; look|\nDELETE FROM t;', 'SELECT 1;'],
    ['SELECT 1; /* a\nlook| */\nDELETE FROM t;', 'SELECT 1;'],
    ['SELECT 1;\n|\nDELETE FROM t;', 'SELECT 1;'],
    ['SELECT 1;|DELETE FROM t;', 'SELECT 1;'],
    ['SELECT 1;\u00a0|\nDELETE FROM t;', 'SELECT 1;'],
    ['DELETE FROM t; |SELECT 1;', 'SELECT 1;'],
    ['DELETE FROM t;| SELECT 1;', 'DELETE FROM t;'],
    ['DELETE FROM t; -- all|\nSELECT 1;', 'DELETE FROM t;'],
    ['SELECT 1;\n| DELETE FROM t;', 'DELETE FROM t;'],
    ['SELECT 1;\nDELETE FROM t;\n|', 'DELETE FROM t;'],
    ['SELECT 1;\nDELETE FROM t;\n\n\n-- a note|', 'between-statements'],
    ['DELETE FROM t;\n-- SELECT| 1;', 'between-statements'],
    ['DELETE FROM t\n\n/* a note| */', 'between-statements'],
    ['DELETE FROM t;\n\n|', 'between-statements'],
    ['-- a note|\nDELETE FROM t;', 'between-statements'],
    ['DELETE FROM t\n-- a note|\nWHERE 0;', 'DELETE FROM t\n-- a note\nWHERE 0;'],
    ['|DELETE FROM t', 'DELETE FROM t'],
    ['SELECT 1;\n\n-- a note|', 'SELECT 1;'],
    ['DELETE FROM t;\n-- a look|\nSELECT 1;', 'between-statements'],
    ['|\nDELETE FROM t;\nSELECT 1;', 'between-statements'],
    ['BEGIN;\nDELETE| FROM t;\nROLLBACK;\nDROP TABLE t;', 'BEGIN; DELETE FROM t; ROLLBACK;'],
    ['BEGIN|;\nDELETE FROM t;\nCOMMIT;', 'in-transaction'],
    ['SAVEPOINT a;\nDELETE| FROM t;\nROLLBACK TO a;\nRELEASE a;', 'in-transaction'],
    ['BEGIN;\nSELECT| 1;\nDELETE FROM t;\nCOMMIT;', 'SELECT 1;'],
    ['BEGIN; COMMIT;\nDELETE| FROM t;', 'DELETE FROM t;'],
  ])('in %j chooses %j', (marked, chosen) => {
    expect(chosenIn(marked)).toBe(chosen);
  });
});

it('a rollback to a savepoint takes back only the statements since it', () => {
  const text =
    'SELECT 0; BEGIN; DELETE FROM a; SAVEPOINT s; DELETE FROM b; ROLLBACK TO s; DELETE FROM c; END';
  expect(unitsOf(statementsIn(text))).toEqual([
    { first: 0, last: 0, isOpen: false, undone: new Set() },
    { first: 1, last: 7, isOpen: false, undone: new Set([3, 4]) },
  ]);
});

it.each(['', 'DELETE FROM t', 'DELETE FROM t -- all', 'DELETE FROM t;', 'DELETE FROM t;\n', '-- a note'])(
  'a statement that is added to %j stands alone',
  (text) => {
    expect(chosenIn(`${text}${addition(text, 'SELECT 1;')}|`)).toBe('SELECT 1;');
  },
);

it('the position of an error counts bytes', () => {
  const before = "SELECT 'Köln 🌊', ";
  expect(indexOfByte(`${before}FROM`, Buffer.byteLength(before))).toBe(before.length);
});
