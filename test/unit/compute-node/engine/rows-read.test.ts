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
    'CREATE TABLE b (id INTEGER PRIMARY KEY, uniq UNIQUE, indexed_, plain)',
    'CREATE INDEX by_indexed ON b (indexed_)',
    'INSERT INTO b SELECT id, id, id, id FROM t WHERE id <= 1000',
    'CREATE VIRTUAL TABLE f USING fts5(body)',
    "INSERT INTO f SELECT 'common word' || id FROM b",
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
  ['SELECT sum(v) FROM t WHERE k = 1', 1_000],
  ['SELECT v FROM t WHERE k > 0 AND k < 1', 0],
  ['SELECT * FROM t WHERE k = 2 ORDER BY -v LIMIT 1', 1_000],
  ['SELECT sum(t.v) FROM b CROSS JOIN t ON t.id = b.id', 2_000],
  ['SELECT sum(t.v) FROM b LEFT JOIN t ON t.id = -b.id', 1_000],
  ['SELECT sum(y.plain) FROM b x CROSS JOIN b y ON y.uniq = x.plain', 2_000],
  ['SELECT sum(y.plain) FROM b x CROSS JOIN b y ON y.indexed_ = x.plain', 2_000],
  // The automatic index is written from the table, and then read.
  ['SELECT sum(y.id) FROM b x CROSS JOIN b y ON y.plain = x.plain', 2_999],
  ['SELECT sum(plain) FROM b x WHERE 1 = (SELECT 1 FROM b y WHERE y.indexed_ = x.plain)', 2_000],
  ["SELECT count(*) FROM f WHERE f MATCH 'common'", 1_000],
  ["SELECT count(*) FROM f WHERE f MATCH 'word7'", 1],
  ["SELECT rowid FROM f WHERE f MATCH 'common' ORDER BY rank LIMIT 1", 1_000],
  ["SELECT sum(plain) FROM f JOIN b ON b.id = f.rowid WHERE f MATCH 'common'", 2_000],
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
  // The table's row in the schema is read too.
  ['CREATE TABLE u AS SELECT * FROM t', 3_001, 3_000],
  ['CREATE TABLE u AS SELECT * FROM t WHERE v > -11', 3_001, 10],
  ['CREATE TABLE u AS SELECT * FROM t WHERE v > 0', 3_001, 0],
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
  expect(rowsRead(sql)).toBe(3_001);
  h.ok(c, 'UPDATE t SET k = 1 WHERE id = 1');
  expect(rowsRead(sql)).toBe(1);
  h.ok(c, 'UPDATE t SET k = 0 WHERE id = 1', 'DROP INDEX by_k');
  expect(rowsRead(sql)).toBe(3_001);
});

it('does not add the rows of a run that failed', () => {
  const sql = "SELECT sum(json(iif(v = -3000, '{', v))) FROM t";
  expect(rowsRead(sql)).toBe(undefined);
  h.ok(c, 'UPDATE t SET v = 0 WHERE id = 3000');
  expect(rowsRead(sql)).toBe(3_000);
});
