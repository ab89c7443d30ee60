/** What green records about a statement whose names are keywords. */
import { expect, it } from 'vitest';
import { withWrites } from '../../../../../../compute-node/features/deploy/rules/statement-writes.ts';

it.each([
  [
    'UPDATE t SET a == 1, (b, c) = (2, 3) WHERE d = 4',
    { kind: 'update', table: 't', columns: ['a', 'b', 'c'] },
  ],
  ['ALTER TABLE rename RENAME a TO b', { kind: 'rename', table: 'rename', columns: ['a', 'b'] }],
  ['INSERT INTO t SELECT conflict FROM s', { kind: 'copy', table: 't', other: 's' }],
  ['INSERT OR FAIL INTO t SELECT a FROM s', { kind: 'insert', table: 't' }],
  ['WITH replace AS (SELECT 1) REPLACE INTO t SELECT * FROM replace', { kind: 'insert', table: 't' }],
])('records %s', (sql, write) => {
  expect(withWrites([], [sql])).toMatchObject([write]);
});
