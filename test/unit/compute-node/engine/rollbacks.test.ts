/** What runs after SQLite has rolled back a whole transaction. */
import { describe, expect, it } from 'vitest';
import type { Condition, Step } from '../../../../compute-node/engine/api.ts';
import { CoreHarness, resultsOf, stepOf } from '../../../support/engine/core-harness.ts';

const ifOk = (step: number, sql: string): Step => ({ ...stepOf(sql), condition: { kind: 'ok', step } });
const IN_TRANSACTION: Condition = { kind: 'not', cond: { kind: 'is-autocommit' } };
const LIBRARY_BEGIN = [stepOf('BEGIN IMMEDIATE'), ifOk(0, 'INSERT INTO t (a) VALUES (1)')];
const ROLLBACKS = [
  'INSERT INTO t (a) VALUES (9)',
  'INSERT OR ROLLBACK INTO t (a) VALUES (1)',
  'INSERT INTO t (a, b) VALUES (2, NULL)',
];
const NEXT = 'INSERT INTO t (a) VALUES (3)';

async function open(limits = {}) {
  const h = await CoreHarness.create({ limits });
  const c = h.connect();
  h.ok(
    c,
    'CREATE TABLE t (a UNIQUE, b NOT NULL ON CONFLICT ROLLBACK DEFAULT 0)',
    "CREATE TRIGGER nine BEFORE INSERT ON t WHEN new.a = 9 BEGIN SELECT RAISE(ROLLBACK, 'no'); END",
  );
  const batch = (steps: readonly Step[]) => {
    const run = h.start(c, { kind: 'steps', steps });
    h.finish(run);
    const output = h.output(run);
    return { codes: resultsOf(output, steps.length).map(({ error }) => error?.code), done: output.done };
  };
  return { h, c, batch, kept: () => h.rows(h.connect(), 'SELECT a FROM t').flat() };
}

describe.each(ROLLBACKS)('after the rollback by %s', (failing) => {
  it("a library's statements are refused until it ends the transaction", async () => {
    const { h, c, batch, kept } = await open();
    for (const [first, second] of [
      [LIBRARY_BEGIN, [stepOf(failing)]],
      [[...LIBRARY_BEGIN, ifOk(1, failing)], []],
    ]) {
      batch(first as Step[]);
      expect(batch(second as Step[]).done).toMatchObject({ isLost: true });
      for (const sql of [NEXT, 'SAVEPOINT nested']) expect(h.errorOf(c, sql)?.code).toBe('TRANSACTION_LOST');
      expect(h.script(c, NEXT)?.code).toBe('TRANSACTION_LOST');
      batch([{ ...stepOf('ROLLBACK'), condition: IN_TRANSACTION }]);
      expect(h.rows(c, 'SELECT a FROM t')).toEqual([]);
    }
    expect(kept()).toEqual([]);
  });

  it('the same holds for a transaction that starts with a script', async () => {
    const { h, c, batch } = await open();
    const { statement } = stepOf('BEGIN IMMEDIATE');
    batch([{ statement: { ...statement, wantRows: false }, condition: null }]);
    expect(h.script(c, `INSERT INTO t (a) VALUES (1); ${failing}`)?.code).toBe('SQLITE_CONSTRAINT');
    expect(h.errorOf(c, NEXT)?.code).toBe('TRANSACTION_LOST');
  });

  it('statements run in autocommit mode after a plain BEGIN, as in SQLite', async () => {
    const { h, c, kept } = await open();
    h.ok(c, 'BEGIN IMMEDIATE', 'INSERT INTO t (a) VALUES (1)');
    expect(h.errorOf(c, failing)?.code).toBe('SQLITE_CONSTRAINT');
    h.ok(c, NEXT);
    expect(kept()).toEqual([3n]);
  });

  it('a batch with the whole transaction follows its own conditions', async () => {
    const { batch, kept } = await open();
    const { codes, done } = batch([...LIBRARY_BEGIN, ifOk(1, failing), stepOf(NEXT), ifOk(2, 'COMMIT')]);
    expect(codes.slice(2, 4)).toEqual(['SQLITE_CONSTRAINT', undefined]);
    expect(done).not.toHaveProperty('isLost');
    expect(kept()).toEqual([3n]);
  });
});

describe('a script whose transaction runs out of time', () => {
  it('stops, whichever statement it has reached', async () => {
    for (let transactionTimeoutMs = 20; transactionTimeoutMs < 32; transactionTimeoutMs += 1) {
      const { h, c, kept } = await open({ transactionTimeoutMs });
      h.tickMs = 1;
      const inserts = Array.from({ length: 40 }, (_, i) => `INSERT INTO t (a) VALUES (${100 + i});`);
      expect(h.script(c, `BEGIN; ${inserts.join('')} COMMIT`)?.code).toBe('TRANSACTION_TIMEOUT');
      h.tickMs = 0;
      expect(kept()).toEqual([]);
    }
  });
});
