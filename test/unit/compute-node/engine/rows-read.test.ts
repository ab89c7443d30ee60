import { beforeAll, expect, it } from 'vitest';
import { StepCounts } from '../../../../compute-node/engine/api.ts';
import { CoreHarness } from '../../../support/engine/core-harness.ts';

let h: CoreHarness;
let c: number;

beforeAll(async () => {
  h = await CoreHarness.create();
  c = h.connect();
  h.ok(
    c,
    'CREATE TABLE t (id INTEGER PRIMARY KEY, k, v)',
    'CREATE INDEX by_k ON t (k)',
    'INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 3000) SELECT i, (i - 1) / 1000, -i FROM n',
  );
});

function rowsRead(sql: string): number | undefined {
  const run = h.startSteps(c, 'BEGIN', sql, 'ROLLBACK');
  h.finish(run);
  return h
    .output(run)
    .events.flatMap((event) => (event.kind === 'step-end' && event.step === 1 ? [event.rowsRead] : []))[0];
}

it.each([
  ['SELECT sum(v) FROM t', 3_000],
  ['SELECT * FROM t ORDER BY v', 3_000],
  ['SELECT sum(v) FROM t WHERE k = 2', 1_000],
  // The first entry after the range is read, too.
  ['SELECT sum(v) FROM t WHERE k = 1', 1_001],
  ['SELECT count(*) FROM t WHERE id > 2000', 1_000],
  ['SELECT * FROM t WHERE k = 2 ORDER BY v', 1_000],
  ['SELECT * FROM t WHERE id = 7', 1],
  ['SELECT * FROM t WHERE id = 0', 0],
  ['UPDATE t SET v = 0 WHERE k = 2', 1_000],
  ['UPDATE t SET v = 0 WHERE k = 2 AND v = 0', 1_000],
  ['UPDATE t SET v = 0 WHERE id = 7', 1],
  ['DELETE FROM t WHERE k = 2', 1_000],
  ['INSERT INTO t (k) VALUES (1), (2)', 0],
  ['SELECT count(*) FROM t', 3_000],
  ["SELECT count(*) || ' rows' FROM t", 3_000],
  ['SELECT count(*) > 1.5, count(*) / 2.0, CAST(count(*) AS REAL), length(count(*)) FROM t', 3_000],
  ['SELECT (SELECT count(*) FROM t) + sum(v) + (SELECT count() FROM t) FROM t', 9_000],
  ['SELECT iif(id = 7, 0, (SELECT count(*) FROM t)) FROM t WHERE id = 7', 1],
  ['INSERT INTO t (k) SELECT count(*) FROM t', 3_000],
])('%s reads %i rows, each time', (sql, count) => {
  expect([rowsRead(sql), rowsRead(sql)]).toEqual([count, count]);
});

it.each([
  ['CREATE TABLE u AS SELECT * FROM t', 3_000, 3_000],
  ['CREATE TABLE u AS SELECT * FROM t WHERE v > -11', 3_000, 10],
  ['CREATE TABLE u AS SELECT * FROM t WHERE v > 0', 3_000, 0],
  ['CREATE TABLE IF NOT EXISTS t AS SELECT 1', 0, 0],
  ['INSERT OR FAIL INTO t (id) VALUES (-1), (-2), (1)', 0, 2],
  ['INSERT INTO t (id) VALUES (-1), (-2), (1)', 0, 0],
  ["SELECT sum(json(iif(v = -2000, '{', v))) FROM t", 2_000, 0],
  ['SELECT missing', 0, 0],
])('%s counts %i rows as read and %i as written', (sql, rowsRead, rowsWritten) => {
  const run = h.startSteps(c, 'BEGIN', sql, 'SELECT missing', 'ROLLBACK');
  h.finish(run);
  const counts = new StepCounts();
  for (const event of h.output(run).events) counts.add(event, []);
  expect(counts).toEqual({ rowsRead, rowsWritten, statements: 4 });
});

it('does not add the count of an earlier run, and follows a new plan', () => {
  const sql = 'SELECT iif(k = 0, (SELECT count(*) FROM t), 0) FROM t WHERE id = 1';
  expect(rowsRead(sql)).toBe(3_000);
  h.ok(c, 'UPDATE t SET k = 1 WHERE id = 1');
  expect(rowsRead(sql)).toBe(1);
  h.ok(c, 'UPDATE t SET k = 0 WHERE id = 1', 'DROP INDEX by_k');
  expect(rowsRead(sql)).toBe(3_000);
});

it('does not add the rows of a run that failed', () => {
  const sql = "SELECT sum(json(iif(v = -3000, '{', v))) FROM t";
  expect(rowsRead(sql)).toBe(undefined);
  h.ok(c, 'UPDATE t SET v = 0 WHERE id = 3000');
  expect(rowsRead(sql)).toBe(3_000);
});
