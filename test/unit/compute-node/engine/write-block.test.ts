/** A block of writes, as the SQL thread enforces it. */
import { beforeEach, expect, it } from 'vitest';
import { LongReads } from '../../../../compute-node/engine/worker/scheduling/long-reads.ts';
import { CoreHarness, resultsOf } from '../../../support/engine/core-harness.ts';

const error = { code: 'VOLUME_BLOCKED', message: 'unpaid', extendedCode: null, offset: null };
const BLOCKED = { code: 'VOLUME_BLOCKED', message: expect.stringContaining('unpaid') };
const INSERT = 'INSERT INTO t VALUES (NULL, 2)';
let h: CoreHarness;
let c: number;
let commits: number;

const block = (includesReads = false) => h.core.accept({ kind: 'block', block: { error, includesReads } });
const unblock = () => h.core.accept({ kind: 'block', block: null });
const expectNoCommit = () => expect(h.cplsSubmitted).toHaveLength(commits);

beforeEach(async () => {
  h = await CoreHarness.create({ longReads: new LongReads() });
  c = h.connect();
  h.ok(c, 'CREATE TABLE t (id INTEGER PRIMARY KEY, x)', INSERT, 'CREATE VIRTUAL TABLE f USING fts5(x)');
  commits = h.cplsSubmitted.length;
});

it('refuses whatever writes to the volume, in every thread that serves it, and nothing else', () => {
  block();
  expect(h.move()).toBe(true);
  h.ok(c, 'CREATE TEMP TABLE own (x)', 'INSERT INTO own SELECT x FROM t', `EXPLAIN ${INSERT}`);
  h.ok(c, 'CREATE TABLE IF NOT EXISTS t (x)', 'BEGIN IMMEDIATE', 'SELECT * FROM t, f', 'COMMIT');
  h.ok(c, 'CREATE TEMP TRIGGER hidden AFTER DELETE ON own BEGIN DELETE FROM t; END');
  for (const sql of [
    INSERT,
    'WITH a AS (SELECT 1) DELETE FROM t RETURNING x',
    'DELETE FROM own',
    "INSERT INTO f (f) VALUES ('rebuild')",
    'PRAGMA user_version = 3',
    'CREATE INDEX i ON t (x)',
    'ALTER TABLE t ALTER COLUMN x TO x TEXT',
    'DROP TABLE t',
    'ANALYZE',
    'VACUUM',
  ]) {
    expect(h.errorOf(c, sql), sql).toMatchObject(BLOCKED);
    expect(h.script(c, `SELECT 1; ${sql}`), sql).toMatchObject(BLOCKED);
    expect(h.rows(c, 'SELECT * FROM t, own'), sql).toEqual([[1n, 2n, 2n]]);
  }
  expectNoCommit();
  unblock();
  h.ok(c, 'INSERT INTO t SELECT NULL, x FROM own');
});

const BEGINS = ['BEGIN', 'BEGIN IMMEDIATE', 'BEGIN CONCURRENT', 'SAVEPOINT s'];

it.each(BEGINS)('rolls back an idle transaction from %s, and refuses its rest after the block', (begin) => {
  h.ok(c, begin, INSERT);
  block();
  unblock();
  expect(h.core.nextDeadlineMs).toBe(h.nowMs);
  h.turn();
  h.ok(h.connect(), 'BEGIN EXCLUSIVE', 'ROLLBACK');
  for (const sql of [INSERT, 'RELEASE s', 'COMMIT']) expect(h.errorOf(c, sql)).toMatchObject(BLOCKED);
  expectNoCommit();
  h.ok(c, INSERT);
});

it.each(BEGINS)('never commits a transaction from %s without its refused write', (begin) => {
  block();
  h.ok(c, begin);
  expect(h.errorOf(c, INSERT)).toMatchObject(BLOCKED);
  unblock();
  for (const sql of [INSERT, 'COMMIT']) expect(h.errorOf(c, sql)).toMatchObject(BLOCKED);
  expectNoCommit();
});

it('accepts one ROLLBACK after a refused COMMIT', () => {
  h.ok(c, 'BEGIN', INSERT);
  block();
  expect(h.errorOf(c, 'COMMIT')).toMatchObject(BLOCKED);
  h.ok(c, 'ROLLBACK');
  expect(h.errorOf(c, 'ROLLBACK')).toMatchObject({ code: 'SQLITE_ERROR' });
});

it('refuses a COMMIT that was queued, and the writers that wait for the lock', () => {
  h.ok(c, 'BEGIN', INSERT);
  const runs = [h.startSteps(h.connect(), INSERT), h.startSteps(h.connect(), INSERT)];
  h.turn();
  runs.push(h.startSteps(c, 'COMMIT'));
  block();
  h.turn();
  for (const run of runs) expect(resultsOf(h.output(run), 1)[0]?.error).toMatchObject(BLOCKED);
  expectNoCommit();
});

it.each(['SELECT 1', 'BEGIN'])('stops a running write after %s', (first) => {
  h.ok(c, first);
  h.tickMs = 1;
  h.onTakeMessages = () => block();
  const sql =
    'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 100000) INSERT INTO t SELECT NULL, i FROM n';
  expect(h.errorOf(c, sql)).toMatchObject(BLOCKED);
  expect(h.errorOf(c, INSERT)).toMatchObject(BLOCKED);
  expectNoCommit();
});

it('ends a transaction that has only read when reads are blocked too', () => {
  h.ok(c, 'BEGIN', 'SELECT * FROM t');
  block();
  h.ok(c, 'SELECT * FROM t');
  block(true);
  expect(h.errorOf(c, 'SELECT * FROM t')).toMatchObject(BLOCKED);
  h.ok(c, 'ROLLBACK');
});

it("lets Tidemark's own writes pass, unless they are made for a client", () => {
  block();
  for (const [id, obeysBlock] of [
    [8, false],
    [9, true],
  ] as const) {
    const options = { readonly: false, role: 'schema', isInternal: true, obeysBlock } as const;
    h.core.accept({ kind: 'connect', connection: id, slot: id, options });
    expect(h.errorOf(id, INSERT)).toEqual(obeysBlock ? error : null);
  }
});
