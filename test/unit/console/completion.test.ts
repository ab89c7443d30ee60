import { CompletionContext } from '@codemirror/autocomplete';
import { SQLite, sql } from '@codemirror/lang-sql';
import { ensureSyntaxTree } from '@codemirror/language';
import { EditorState } from '@codemirror/state';
import { expect, it } from 'vitest';
import { completeNames } from '../../../console/screens/sql/completion.ts';
import type { Table } from '../../../console/state/schema.ts';

const TABLES = Object.entries({
  city: ['people', 'postal code'],
  'order line': ['price'],
  Kind: ['group'],
}).map(([name, columns]) => ({
  name,
  columns: columns.map((column) => ({ name: column })),
})) as unknown as Table[];

it.each([
  ['SELECT p| FROM city', ['people', '"postal code"', 'printf']],
  ['SELECT * FROM city; SELECT * FROM "Order Line" WHERE p|', ['price', 'printf']],
  ['SELECT p|', ['people', '"postal code"', 'price', '"group"', 'printf']],
  ['SELECT City.p| FROM city', ['people', '"postal code"']],
  ['SELECT kind.|', ['"group"']],
  ['SELECT L.| FROM city, "ORDER line" AS l', ['price']],
  ['SELECT city.| FROM kind city', ['"group"']],
  ['SELECT other.p| FROM city', undefined],
  ['SELECT * FROM p|', undefined],
  ["SELECT 'p|' FROM city", undefined],
  ['SELECT 1 -- p|', undefined],
])('completes %s', (text, expected) => {
  const first = EditorState.create({ doc: text.replace('|', ''), extensions: sql({ dialect: SQLite }) });
  // The first parse has a time limit, which a busy machine can exceed.
  ensureSyntaxTree(first, first.doc.length, 60_000);
  const context = new CompletionContext(first.update({}).state, text.indexOf('|'), false);
  const result = completeNames(context, TABLES, ['printf']);
  expect(result?.options.map(({ label, apply }) => apply ?? label)).toEqual(expected);
});
