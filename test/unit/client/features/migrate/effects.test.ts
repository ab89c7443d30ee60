/** What a migration's statements do, whatever their comments, strings and names say. */
import { expect, it } from 'vitest';
import {
  addsRows,
  copiesColumns,
  type Effect,
  effectsOf,
  isRepeatable,
  reverses,
  setsConstant,
} from '../../../../../client/features/migrate/formats/effects.ts';

const effectOf = (sql: string): Effect => effectsOf(sql)[0] as Effect;

it.each([
  ['INSERT INTO view (a) VALUES (1)', { verb: 'INSERT', table: 'view', target: 'view' }],
  ['ALTER TABLE main.t ADD temp REAL', { verb: 'CREATE', table: 't', target: 'temp' }],
  ["UPDATE t SET a = ', (b) = 1'", { verb: 'UPDATE', changed: ['a'] }],
])('reads %s', (sql, effect) => {
  expect(effectOf(sql)).toMatchObject(effect);
});

it.each([
  ["INSERT INTO labels VALUES ('Select one, or report a conflict')", addsRows, true],
  ['INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING', addsRows, false],
  ['INSERT /* again */ OR IGNORE INTO t VALUES (1)', isRepeatable, true],
  ['INSERT INTO "search" (search) VALUES (\'rebuild\')', isRepeatable, true],
  ["UPDATE t SET a = 'it''s' -- all rows", setsConstant, true],
  ['UPDATE t SET a = 1 + a', setsConstant, false],
  ['INSERT INTO n SELECT [a], b FROM t -- all rows', copiesColumns, true],
  ['INSERT INTO n SELECT a * 2 FROM t -- SELECT a FROM t', copiesColumns, false],
])('judges %s', (sql, test, expected) => {
  expect(test(effectOf(sql))).toBe(expected);
});

it('takes the key of a DELETE from its condition only', () => {
  const inserted = effectsOf("INSERT INTO t (name) VALUES ('a')");
  const deletes = ["DELETE FROM t WHERE name = 'b'", "DELETE FROM t -- WHERE name = 'b'"];
  expect(deletes.map((sql) => reverses(effectsOf(sql), inserted))).toEqual([false, true]);
});
