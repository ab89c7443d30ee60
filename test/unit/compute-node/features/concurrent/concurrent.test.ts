/** Concurrent transactions and the replay of deferred ones, on the engine's core. */
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import type { SqlValue, Statement } from '../../../../../compute-node/engine/api.ts';
import { CONCURRENT_IDLE_MS } from '../../../../../compute-node/engine/worker/replay/concurrency.ts';
import { MIB } from '../../../../../src/base/limits.ts';
import { compareWithPlainSqlite } from '../../../../support/features/concurrent/concurrent-order.ts';
import { compareWithSerialRun } from '../../../../support/features/concurrent/concurrent-scenario.ts';
import { runSchedule, SCHEDULES } from '../../../../support/features/concurrent/concurrent-schedules.ts';
import { CoreHarness, resultsOf } from '../../../../support/engine/core-harness.ts';
import { scaledRuns } from '../../../../support/property-runs.ts';
import { SeededRandom } from '../../../../support/seeded-random.ts';

async function withTable(): Promise<{ h: CoreHarness; a: number; b: number }> {
  const h = await CoreHarness.create({ limits: { transactionTimeoutMs: 10 * CONCURRENT_IDLE_MS } });
  const [a, b] = [h.connect(), h.connect()];
  h.ok(a, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)', 'INSERT INTO t VALUES (1, 1), (2, 1)');
  return { h, a, b };
}

describe('schedules', () => {
  it.each(Object.keys(SCHEDULES))('%s', (name) => runSchedule(SCHEDULES[name] ?? ''));
});

it.each([true, false])('keeps foreign keys at %s while it has given up its handle', async (foreignKeys) => {
  const { h, a, b } = await withTable();
  h.ok(a, 'CREATE TABLE part (t REFERENCES t ON DELETE CASCADE)', 'INSERT INTO part VALUES (1)');
  h.configure({ foreignKeys });
  h.ok(a, 'BEGIN CONCURRENT', 'REPLACE INTO t VALUES (1, 2)');
  for (let i = 0; i < 256; i += 1) h.ok(h.connect(), 'BEGIN CONCURRENT', 'SELECT v FROM t');
  h.configure({ foreignKeys: !foreignKeys });
  h.ok(a, 'COMMIT');
  expect(h.core.statistics.replays).toBeGreaterThan(0);
  expect(h.rows(b, 'SELECT count(*) FROM part')).toEqual([[foreignKeys ? 0n : 1n]]);
  expect(h.rows(a, 'PRAGMA foreign_keys')).toEqual([[foreignKeys ? 0n : 1n]]);
});

describe('random transactions', () => {
  it('give the results of a serial run in commit order', async () => {
    for (let seed = 1; seed <= scaledRuns(40); seed += 1) {
      const { commits, conflicts } = await compareWithSerialRun(seed);
      expect(commits, `commits of seed ${seed}`).toBeGreaterThan(20);
      expect(conflicts, `conflicts of seed ${seed}`).toBeGreaterThan(0);
    }
  });

  it('stay at their snapshot after a DROP TABLE IF EXISTS that has nothing to do', async () => {
    expect((await compareWithSerialRun(67)).commits).toBeGreaterThan(20);
  });

  it('give the results of plain SQLite, which picks its own rowids and times', async () => {
    for (let seed = 1; seed <= scaledRuns(20); seed += 1) {
      const { commits, conflicts } = await compareWithPlainSqlite(seed);
      expect(commits, `commits of seed ${seed}`).toBeGreaterThan(20);
      expect(conflicts, `conflicts of seed ${seed}`).toBeGreaterThan(0);
    }
  });

  it('conflict in under 1% of transfers that 16 clients make among 10,000 accounts', async () => {
    const h = await CoreHarness.create();
    h.ok(
      h.connect(),
      'CREATE TABLE account (id INTEGER PRIMARY KEY, balance DEFAULT 100, updated_at)',
      'INSERT INTO account (id) WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n WHERE i < 9999) SELECT i FROM n',
      "CREATE TABLE transfer (id INTEGER PRIMARY KEY, source REFERENCES account, created_at DEFAULT (unixepoch('subsec')))",
    );
    const random = new SeededRandom(1);
    const clients = Array.from({ length: 16 }, () => h.connect());
    const add = "UPDATE account SET balance = balance + ?, updated_at = unixepoch('subsec') WHERE id = ?";
    const begin = (client: number): void => {
      const [source, target] = [BigInt(random.below(10_000)), BigInt(random.below(10_000))];
      h.ok(
        client,
        'BEGIN CONCURRENT',
        ['SELECT balance FROM account WHERE id = ?', source],
        [add, -1n, source],
        [add, 1n, target],
        ['INSERT INTO transfer (source) VALUES (?) RETURNING id, created_at', source],
      );
    };
    clients.forEach(begin);
    for (let i = 0; i < 2_000; i += 1) {
      const client = random.pick(clients);
      h.run(client, 'COMMIT');
      begin(client);
    }
    const { conflicts } = h.core.statistics;
    expect(conflicts).toBeLessThan(20);
    expect(h.rows(h.connect(), 'SELECT count(*) FROM transfer')).toEqual([[BigInt(2_000 - conflicts)]]);
  });
});

describe('a concurrent transaction', () => {
  it('reads the clock again if another has committed a later time, unless its client has seen the time', async () => {
    const { h, a, b } = await withTable();
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const touch = "UPDATE t SET v = datetime('now') WHERE id = 1";
    const overtake = (sql: string): unknown => {
      h.ok(a, 'BEGIN CONCURRENT', sql);
      vi.advanceTimersByTime(5_000);
      h.ok(b, touch);
      return h.errorOf(a, 'COMMIT')?.extendedCode;
    };
    expect(overtake(touch)).toBeUndefined();
    expect(h.rows(b, "SELECT v = datetime('now') FROM t WHERE id = 1")).toEqual([[1n]]);
    expect(overtake(`${touch} RETURNING v`)).toBe('SQLITE_BUSY_SNAPSHOT');
  });

  it.each([
    ['last_insert_rowid()', undefined],
    ['last_insert_rowid() - 1', 'SQLITE_BUSY_SNAPSHOT'],
  ])('that is overtaken and looks up the row %s gets %s', async (id, expected) => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'INSERT INTO t (v) VALUES (7)', `SELECT v FROM t WHERE id = ${id}`);
    h.ok(b, 'INSERT INTO t (v) VALUES (8)');
    expect(h.errorOf(a, 'COMMIT')?.extendedCode).toBe(expected);
  });

  it('is overtaken by the time of a transaction that commits without a replay', async () => {
    const { h, a, b } = await withTable();
    vi.useFakeTimers({ toFake: ['Date'] });
    onTestFinished(() => void vi.useRealTimers());
    const touch = "UPDATE t SET v = datetime('now') WHERE id = 1 RETURNING v";
    h.ok(a, 'BEGIN CONCURRENT', touch);
    vi.advanceTimersByTime(5_000);
    h.ok(b, 'BEGIN CONCURRENT', touch, 'COMMIT');
    expect(h.errorOf(a, 'COMMIT')?.extendedCode).toBe('SQLITE_BUSY_SNAPSHOT');
  });

  it('conflicts at a scan after it was overtaken while it had no handle', async () => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'INSERT INTO t (v) VALUES (7)');
    h.ok(b, 'INSERT INTO t (v) VALUES (8)');
    for (let i = 0; i < 300; i += 1) h.ok(h.connect(), 'BEGIN CONCURRENT', 'SELECT v FROM t');
    expect(h.errorOf(a, 'SELECT max(id) FROM t')).toMatchObject({ extendedCode: 'SQLITE_BUSY_SNAPSHOT' });
  });

  it('reserves rowids for keys that are NULL arguments', async () => {
    const { h, a, b } = await withTable();
    const insert = (client: number, sql: string, given: Partial<Statement>): SqlValue[] | undefined => {
      const statement = { sql: `${sql} RETURNING id, v`, args: [], namedArgs: [], wantRows: true, ...given };
      const run = h.start(client, { kind: 'steps', steps: [{ statement, condition: null }] });
      h.finish(run);
      return resultsOf(h.output(run), 1)[0]?.rows.flat();
    };
    h.ok(a, 'BEGIN CONCURRENT');
    h.ok(b, 'BEGIN CONCURRENT');
    const namedArgs = [
      { name: 'id', value: null },
      { name: '@v', value: 'named' },
    ];
    expect(insert(a, 'INSERT INTO t VALUES (?, ?), (?, ?)', { args: [null, 'x', null, 'y'] })).toEqual([
      3n,
      'x',
      4n,
      'y',
    ]);
    expect(insert(b, 'INSERT INTO t (v, id) VALUES (@v, :id)', { namedArgs })).toEqual([5n, 'named']);
    expect(insert(a, 'INSERT INTO t VALUES (?2, ?1)', { args: ['z', null] })).toEqual([6n, 'z']);
    expect(insert(b, 'INSERT INTO t VALUES (?2, ?1)', { args: [null, 50n] })).toEqual([50n, null]);
    h.ok(b, 'COMMIT');
    h.ok(a, 'COMMIT');
  });

  it('waits for the lock at COMMIT, and replays on what the holder has committed', async () => {
    const { h, a, b } = await withTable();
    h.ok(b, 'BEGIN IMMEDIATE', 'UPDATE t SET v = 10');
    h.ok(a, 'BEGIN CONCURRENT', 'UPDATE t SET v = v + 1');
    const commit = h.startSteps(a, 'COMMIT');
    h.turn();
    expect(h.isDone(commit)).toBe(false);
    h.ok(b, 'COMMIT');
    expect(resultsOf(h.output(commit), 1)[0]?.error).toBeNull();
    expect(h.rows(b, 'SELECT v FROM t')).toEqual([[11n], [11n]]);
  });

  it.each([
    ['commits', 'UPDATE t SET v = 5 WHERE id = 2', undefined],
    ['conflicts', 'UPDATE t SET v = 5 WHERE id = 1', 'SQLITE_BUSY_SNAPSHOT'],
  ])('takes the lock when a PRAGMA is described, as native clients do, and %s', async (_, other, code) => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'UPDATE t SET v = v + 1 WHERE id = 1 RETURNING v');
    h.ok(b, other);
    const run = h.start(a, { kind: 'describe', sql: 'PRAGMA schema_version' });
    h.finish(run);
    expect(h.output(run).done?.error?.extendedCode).toBe(code);
    expect(h.output(run).done?.holdsWriterLock).toBe(code === undefined);
    h.ok(a, ...(code === undefined ? ['PRAGMA schema_version', 'COMMIT'] : ['ROLLBACK']));
    expect(h.rows(b, 'SELECT v FROM t')).toEqual(code === undefined ? [[2n], [5n]] : [[5n], [1n]]);
  });

  it('releases results and conflicts only once what they saw is durable', async () => {
    const { h, a, b } = await withTable();
    h.volume.hold();
    h.ok(b, 'UPDATE t SET v = 2');
    const read = h.startSteps(a, 'BEGIN CONCURRENT', 'UPDATE t SET v = v + 1 RETURNING v');
    h.finish(read);
    expect(h.output(read)).toMatchObject({ lsn: h.volume.headLsn, needsConfirmation: [true] });
    h.ok(b, 'UPDATE t SET v = 5');
    const commit = h.startSteps(a, 'COMMIT');
    h.finish(commit);
    expect(h.output(commit)).toMatchObject({ lsn: h.volume.headLsn, done: { isLost: true } });
  });

  it('sends the rows of a statement once, although it ran again under the lock', async () => {
    const { h, a } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT');
    const sql =
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) SELECT i, zeroblob(10000) FROM n';
    expect(h.rows(a, sql).map(([i]) => Number(i))).toEqual(Array.from({ length: 300 }, (_, i) => i + 1));
  });

  it('is rolled back when it is idle', async () => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'DELETE FROM t');
    h.nowMs += CONCURRENT_IDLE_MS - 1;
    h.ok(a, 'SELECT 1');
    expect(h.core.nextDeadlineMs).toBe(h.nowMs + CONCURRENT_IDLE_MS);
    h.nowMs += CONCURRENT_IDLE_MS;
    h.turn();
    expect(h.messages).toContainEqual({ kind: 'transaction-lost', connection: a });
    expect(h.errorOf(a, 'COMMIT')).toMatchObject({ code: 'TRANSACTION_TIMEOUT' });
    expect(h.rows(b, 'SELECT count(*) FROM t')).toEqual([[2n]]);
  });

  it('leaves nothing behind when its client disconnects', async () => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'INSERT INTO t (v) VALUES (0)');
    h.disconnect(a);
    const next = h.connect();
    h.ok(b, 'BEGIN IMMEDIATE');
    expect(h.errorOf(next, 'DELETE FROM t')).toMatchObject({ code: 'SQLITE_BUSY' });
    expect(h.rows(b, 'INSERT INTO t (v) VALUES (0) RETURNING id')).toEqual([[3n]]);
  });

  it('conflicts after a statement that was interrupted', async () => {
    const { h, a, b } = await withTable();
    h.ok(a, 'BEGIN CONCURRENT', 'UPDATE t SET v = 2 WHERE id = 1');
    const read = h.startSteps(
      a,
      'WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT i FROM n',
    );
    // The clock ticks until the statement yields, and the interrupt arrives then.
    h.tickMs = 1;
    h.core.turn(0);
    h.interrupted.set(a, read);
    h.finish(read);
    h.tickMs = 0;
    expect(resultsOf(h.output(read), 1)[0]?.error?.code).toBe('SQLITE_INTERRUPT');
    h.ok(b, 'UPDATE t SET v = 2 WHERE id = 2');
    expect(h.errorOf(a, 'COMMIT')).toMatchObject({ extendedCode: 'SQLITE_BUSY_SNAPSHOT' });
  });

  it('replaces only an interactive BEGIN IMMEDIATE under the volume setting', async () => {
    const { h, a, b } = await withTable();
    h.configure({ concurrentTransactions: true });
    h.ok(b, 'BEGIN EXCLUSIVE');
    expect(h.script(a, 'BEGIN IMMEDIATE')).toMatchObject({ code: 'SQLITE_BUSY' });
    expect(h.run(a, 'BEGIN IMMEDIATE', 'COMMIT')[0]?.error).toMatchObject({ code: 'SQLITE_BUSY' });
    h.ok(a, 'BEGIN IMMEDIATE', 'DELETE FROM t');
  });

  it('only reads for a read-only role', async () => {
    const { h } = await withTable();
    const reader = h.connect(true, 'read');
    h.ok(reader, 'BEGIN CONCURRENT', 'SELECT * FROM t');
    expect(h.errorOf(reader, 'INSERT INTO t (v) VALUES (0)')).toMatchObject({ code: 'SQLITE_AUTH' });
    h.ok(reader, 'COMMIT');
    const writer = h.connect(false, 'write');
    h.ok(writer, 'BEGIN CONCURRENT', 'INSERT INTO t (v) VALUES (0)');
    h.ok(writer, 'COMMIT');
  });

  it('commits its INSERT on a handle that has never reserved a rowid', async () => {
    const h = await CoreHarness.create();
    h.ok(h.connect(), 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    const writer = h.connect();
    h.ok(writer, 'BEGIN CONCURRENT', 'INSERT INTO t (v) VALUES (7)');
    for (let i = 0; i < 300; i += 1) h.ok(h.connect(), 'BEGIN CONCURRENT', 'SELECT v FROM t');
    h.ok(writer, 'COMMIT');
    expect(h.rows(writer, 'SELECT v FROM t')).toEqual([[7n]]);
  });

  it('needs little memory: 1,000 of them with 10 rows each fit into 128 MiB', async () => {
    const h = await CoreHarness.create({ limits: { sqlMemoryBytes: 100 * MIB } });
    h.ok(
      h.connect(),
      'CREATE TABLE t (id INTEGER PRIMARY KEY, v, pad)',
      'INSERT INTO t WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 10000) SELECT i, 0, zeroblob(80) FROM n',
    );
    const clients = Array.from({ length: 1_000 }, () => h.connect());
    for (const [i, client] of clients.entries()) {
      const updates = Array.from(
        { length: 10 },
        (_, row) => ['UPDATE t SET v = v + 1 WHERE id = ?', BigInt(row * 1_000 + i + 1)] as const,
      );
      h.ok(client, 'BEGIN CONCURRENT', ...updates);
    }
    // The oldest transactions have given up their handles, and each way to continue must work.
    const [reader = 0, conflicting = 0, leaving = 0, ...rest] = clients;
    expect(h.rows(reader, 'SELECT v FROM t WHERE id IN (1, 2)')).toEqual([[1n], [0n]]);
    expect(h.script(reader, 'COMMIT')).toBeNull();
    h.ok(h.connect(), 'DELETE FROM t WHERE id = 2');
    expect(h.errorOf(conflicting, 'SELECT 1')).toMatchObject({ extendedCode: 'SQLITE_BUSY_SNAPSHOT' });
    expect(h.errorOf(conflicting, 'DELETE FROM t')).toMatchObject({ extendedCode: 'SQLITE_BUSY_SNAPSHOT' });
    h.ok(leaving, 'ROLLBACK');
    h.disconnect(rest.shift() ?? 0);
    for (const client of rest) h.ok(client, 'COMMIT');
    expect(h.rows(leaving, 'SELECT sum(v), max(v) FROM t')).toEqual([[9_970n, 1n]]);
    expect(h.core.statistics.openTransactions).toBe(0);
  });
});
