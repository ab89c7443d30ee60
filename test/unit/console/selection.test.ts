import { expect, it } from 'vitest';
import { choiceOf, selectionOf } from '../../../console/grid/selection.ts';

it.each([
  ['abcde', 'bc'],
  ['xyabcde', 'bc'],
  ['bcde', 'bc'],
  ['edcba', null],
  ['abxcde', null],
  ['acde', null],
])('keeps a selection of b and c in the rows %s as %s', (rows, wanted) => {
  const selection = selectionOf(choiceOf([...'abcde'], { row: 2, column: 0 }, 1), [...rows]);
  expect(selection.rows && rows.slice(selection.rows[0], selection.rows[1] + 1)).toBe(wanted);
  expect(selection.isChosen).toBe(wanted !== null);
});
