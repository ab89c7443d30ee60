/** Concurrent transactions that take turns at a statement which has caused a conflict. */
import { describe, expect, it } from 'vitest';
import { CONTENDED_MS, TURN_MS } from '../../../../../compute-node/features/concurrent/contention.ts';
import { CoreHarness, resultsOf } from '../../../../support/engine/core-harness.ts';

const NEXT = 'UPDATE counter SET n = n + 1 WHERE id = ? RETURNING n';
const CONFLICT = 'SQLITE_BUSY_SNAPSHOT';

/** Returns three clients, after NEXT has caused a conflict. Counter 1 is at 1. */
async function afterConflict() {
  const h = await CoreHarness.create({ limits: { busyTimeoutMs: 5_000, transactionTimeoutMs: 60_000 } });
  const [a, b, c] = [h.connect(), h.connect(), h.connect()];
  h.ok(
    a,
    'CREATE TABLE counter (id INTEGER PRIMARY KEY, n, newest)',
    'CREATE TABLE item (id INTEGER PRIMARY KEY, v)',
    'INSERT INTO counter (id, n) VALUES (1, 0), (2, 0)',
  );
  for (const client of [a, b]) h.ok(client, 'BEGIN CONCURRENT', [NEXT, 1n]);
  h.ok(a, 'COMMIT');
  expect(h.errorOf(b, 'COMMIT')?.extendedCode).toBe(CONFLICT);
  h.ok(b, 'ROLLBACK');
  /** Starts NEXT. The result is undefined while the statement waits. */
  const next = (client: number, id = 1n) => {
    const run = h.startSteps(client, [NEXT, id]);
    h.turn();
    return { run, result: () => (h.isDone(run) ? resultsOf(h.output(run), 1)[0] : undefined) };
  };
  for (const client of [a, b, c]) h.ok(client, 'BEGIN CONCURRENT', 'SELECT n FROM counter WHERE id = 2');
  return { h, a, b, c, next };
}

describe('a contended statement', () => {
  it('lets transactions take turns in order, so that all of them commit', async () => {
    const { h, a, b, c, next } = await afterConflict();
    const [first, second, third] = [next(a), next(b), next(c)];
    expect(first.result()?.rows).toEqual([[2n]]);
    expect(second.result()).toBeUndefined();
    h.ok(a, 'COMMIT');
    expect(second.result()?.rows).toEqual([[3n]]);
    expect(third.result()).toBeUndefined();
    h.ok(b, 'ROLLBACK');
    expect(third.result()?.rows).toEqual([[3n]]);
    h.ok(c, 'COMMIT');
    expect(h.rows(a, 'SELECT n FROM counter')).toEqual([[3n], [0n]]);
  });

  it('stays contended after a move', async () => {
    const { h, a, b, c, next } = await afterConflict();
    for (const client of [a, b, c]) h.ok(client, 'ROLLBACK');
    expect(h.move()).toBe(true);
    for (const client of [a, b]) h.ok(client, 'BEGIN CONCURRENT');
    expect([next(a).result()?.rows, next(b).result()]).toEqual([[[2n]], undefined]);
  });

  it('does not hold up other arguments, or a transaction that already has a turn', async () => {
    const { a, b, next } = await afterConflict();
    next(a, 1n);
    expect(next(b, 2n).result()?.rows).toEqual([[1n]]);
    expect(next(b, 1n).result()?.rows).toEqual([[2n]]);
  });

  it('reports the conflict at once if an earlier result has changed', async () => {
    const { h, a, b, next } = await afterConflict();
    next(a);
    const waiting = next(b);
    h.ok(a, 'UPDATE counter SET n = 7 WHERE id = 2', 'COMMIT');
    expect(waiting.result()?.error?.extendedCode).toBe(CONFLICT);
    expect(h.errorOf(b, 'COMMIT')?.extendedCode).toBe(CONFLICT);
  });

  it('keeps earlier writes and savepoints on the newest state', async () => {
    const { h, a, b, next } = await afterConflict();
    h.ok(b, "INSERT INTO item VALUES (1, 'kept')", 'SAVEPOINT s', "INSERT INTO item VALUES (2, 'undone')");
    next(a);
    const waiting = next(b);
    h.ok(a, 'COMMIT');
    expect(waiting.result()?.rows).toEqual([[3n]]);
    h.ok(b, 'ROLLBACK TO s', 'COMMIT');
    expect(h.rows(a, 'SELECT v, (SELECT n FROM counter WHERE id = 1) FROM item')).toEqual([['kept', 2n]]);
  });

  it("ends an idle transaction's turn, and still commits only one of the two", async () => {
    const { h, a, b, next } = await afterConflict();
    next(a);
    const startMs = h.nowMs;
    const waiting = next(b);
    h.finish(waiting.run);
    expect(h.nowMs - startMs).toBe(TURN_MS);
    h.ok(b, 'COMMIT');
    expect(h.errorOf(a, 'COMMIT')?.extendedCode).toBe(CONFLICT);
  });

  it('passes the turn over a transaction whose busy timeout has ended its wait', async () => {
    const { h, a, b, c, next } = await afterConflict();
    h.ok(b, 'ROLLBACK', 'PRAGMA busy_timeout = 10', 'BEGIN CONCURRENT');
    next(a);
    const [impatient, patient] = [next(b), next(c)];
    h.finish(impatient.run);
    expect(impatient.result()?.rows).toEqual([[2n]]);
    expect(patient.result()).toBeUndefined();
    h.ok(a, 'COMMIT');
    expect(patient.result()?.rows).toEqual([[3n]]);
  });

  it('leaves a transaction with a reserved rowid on its snapshot, so that being overtaken is noticed', async () => {
    const { h, a, b, next } = await afterConflict();
    const insert = [
      'INSERT INTO item (v) VALUES (1)',
      'UPDATE counter SET newest = last_insert_rowid()',
    ] as const;
    h.ok(b, 'ROLLBACK', 'BEGIN CONCURRENT', insert[0]);
    h.ok(a, ...insert, 'COMMIT');
    expect(next(b).result()?.error).toBeNull();
    h.ok(b, insert[1]);
    expect(h.errorOf(b, 'COMMIT')?.extendedCode).toBe(CONFLICT);
  });

  it('is forgotten after a while without conflicts', async () => {
    const { h, a, b, next } = await afterConflict();
    h.nowMs += CONTENDED_MS;
    next(a);
    expect(next(b).result()?.rows).toEqual([[2n]]);
  });
});
