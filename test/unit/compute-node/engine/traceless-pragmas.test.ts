import { expect, it } from 'vitest';
import { isTracelessPragma } from '../../../../compute-node/engine/sql/traceless-pragmas.ts';

it.each([
  ['PRAGMA foreign_keys', true],
  [' pragma main.TABLE_INFO ("a b");\n', true],
  ['PRAGMA user_version = 3', true],
  ['PRAGMA foreign_keys(0)', false],
  ['PRAGMA query_only /**/ = 1', false],
  ['PRAGMA temp.user_version = 3', false],
  ['PRAGMA table_info(t); PRAGMA query_only = 1', false],
])('takes %j for traceless: %s', (sql, expected) => {
  expect(isTracelessPragma(sql)).toBe(expected);
});
