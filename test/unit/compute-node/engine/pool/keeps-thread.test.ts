import { expect, it } from 'vitest';
import { keepsThread } from '../../../../../compute-node/engine/pool/keeps-thread.ts';
import { stepOf } from '../../../../support/engine/core-harness.ts';

it.each([
  ['BEGIN', true],
  ['/* app */ begin immediate; UPDATE t SET v = CASE WHEN 1 THEN 2 END', true],
  ['PRAGMA foreign_keys = ON; BEGIN', true],
  ['SAVEPOINT s; ROLLBACK TO s', true],
  ['CREATE TEMPORARY TABLE own (a)', true],
  ['CREATE VIEW temp.own AS SELECT 1', true],
  ['BEGIN; DELETE FROM t; COMMIT; PRAGMA foreign_keys = ON', false],
  ['SAVEPOINT s; RELEASE s', false],
  ["SELECT 'begin', 'create temp table'", false],
])('expects %s to keep its thread: %s', (sql, keeps) => {
  const steps = sql.split(';').map((statement) => stepOf(statement));
  expect([keepsThread({ kind: 'script', sql }), keepsThread({ kind: 'steps', steps })]).toEqual([
    keeps,
    keeps,
  ]);
});
