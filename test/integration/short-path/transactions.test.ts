/** An interactive transaction runs on the main thread, and its client cannot tell when it moves to the writer thread. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, afterEach, beforeAll, describe, expect, it, vi } from 'vitest';
import type { BatchEvent, EngineLimits } from '../../../compute-node/engine/api.ts';
import { Dispatcher } from '../../../compute-node/engine/pool/dispatcher.ts';
import { AttemptRunner } from '../../../compute-node/engine/short-path/attempt-runner.ts';
import type { ShortLimits } from '../../../compute-node/engine/short-path/limits.ts';
import { OpenTransaction } from '../../../compute-node/engine/short-path/open-transaction.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { sqlSettingsOf } from '../../../src/register/settings.ts';
import { stepOf } from '../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { startFirstThread } from '../../support/engine/open-engine.ts';
import { eagerShortPath, NEVER_MOVED, outcomesOf } from '../../support/engine/short-path.ts';
import { Tenants, valuesOf } from '../../support/engine/tenants.ts';
import { until } from '../../support/until.ts';

const ALL = 'SELECT v FROM t';
const insert = (value: string) => `INSERT INTO t (v) VALUES (${value})`;

const tenants = new Tenants(engineWorkerUrl);
beforeAll(() => startFirstThread(tenants.pool));
afterEach(async () => {
  vi.restoreAllMocks();
  await tenants.closeVolumes();
});
afterAll(() => tenants.close());

async function start(short: Partial<ShortLimits> = {}, limits: Partial<EngineLimits> = {}) {
  const path = await eagerShortPath({ ...NEVER_MOVED, ...short });
  const tenant = await tenants.open({ shortPath: path, limits });
  const { engine, run } = tenant;
  const outcomeOf = (sql: string) => outcomesOf(path.counts, () => run(sql));
  /** Every statement must run on the main thread. */
  const here = async (...texts: string[]) => {
    for (const sql of texts) expect(await outcomeOf(sql), sql).toBe('taken');
  };
  await expect.poll(() => outcomeOf('DELETE FROM t')).toBe('taken');
  const connect = () => engine.connect({ readonly: false });
  const other = async (sql: string) => valuesOf(await connect(), sql);
  return {
    ...tenant,
    path,
    outcomeOf,
    here,
    connect,
    other,
    move: () => engine.applySettings(sqlSettingsOf({})),
  };
}

describe('on the main thread', () => {
  it('shows others nothing before its commit is durable, and nothing after a rollback or a close', async () => {
    const { volume, engine, connection, run, here, other } = await start();
    await here('BEGIN IMMEDIATE', insert('1'), 'ROLLBACK', 'BEGIN', insert('2'));
    expect([await other(ALL), await run(ALL), engine.status().openTransactions]).toEqual([[], [2n], 1]);
    volume.hold();
    const committing = here('COMMIT');
    await until(() => volume.waiting === 1);
    expect(await other(ALL)).toEqual([]);
    volume.release();
    await committing;
    await here('BEGIN IMMEDIATE', insert('3'));
    await connection.close();
    await other(insert('4'));
    expect([await other(ALL), engine.status().openTransactions]).toEqual([[2n, 4n], 0]);
  });

  it('lets writers wait for it in order, and counts their wait', async () => {
    const { path, here, connect, other } = await start();
    await here('BEGIN IMMEDIATE', insert('1'));
    const [second, third] = [await connect(), await connect()];
    const events: BatchEvent[] = [];
    const { busy } = path.counts;
    const begun = second.run([stepOf('BEGIN IMMEDIATE')], {
      consistency: 'strong',
      onEvent: (event) => void events.push(event),
    });
    const written = valuesOf(third, insert('4'));
    await sleep(2);
    await here(insert('2'), 'COMMIT');
    await begun;
    for (const sql of [insert('3'), 'COMMIT']) await valuesOf(second, sql);
    await written;
    expect([await other(ALL), path.counts.busy]).toEqual([[1n, 2n, 3n, 4n], busy]);
    expect(events.find((event) => event.kind === 'step-end')?.use?.lockMs).toBeGreaterThan(0);
  });

  it('keeps its handle while another client reads an older schema', async () => {
    const { path, engine, volume, run, other } = await start();
    const { commits } = engine.status();
    volume.hold();
    const altering = other('CREATE INDEX i ON t (v)');
    await until(() => volume.waiting === 1 && engine.status().commits === commits + 1);
    const { taken, miss } = path.counts;
    const begun = run('BEGIN IMMEDIATE');
    expect(path.counts.taken).toBe(taken + 1);
    const reading = other(ALL);
    await until(() => path.counts.taken + path.counts.miss > taken + 1 + miss);
    volume.release();
    await Promise.all([altering, begun]);
    for (const sql of [insert('1'), 'COMMIT']) await run(sql);
    expect([await reading, await other(ALL)]).toEqual([[], [1n]]);
  });

  it('is left to the writer thread if the volume makes it concurrent', async () => {
    const { engine, run, other, outcomeOf } = await start();
    engine.applySettings({ ...sqlSettingsOf({}), concurrentTransactions: true });
    expect(await outcomeOf('BEGIN IMMEDIATE')).toBe('kind');
    await other(insert('1'));
    expect(await run(ALL)).toEqual([1n]);
  });
});

describe('its move', () => {
  it('stores the times, random numbers and blobs that the client has seen', async () => {
    const { connection, run, here, other, outcomeOf, move } = await start();
    await here('BEGIN IMMEDIATE');
    const seen = await run(`${insert("unixepoch('subsec')")} RETURNING v`);
    const blob = Uint8Array.of(1, 2);
    await connection.run([stepOf([insert('?'), blob])], { consistency: 'strong', onEvent: () => {} });
    blob.fill(0);
    await sleep(3);
    move();
    await run('COMMIT');
    expect(await other(ALL)).toEqual([...seen, Uint8Array.of(1, 2)]);

    await expect.poll(() => outcomeOf('DELETE FROM t')).toBe('taken');
    await here('BEGIN IMMEDIATE');
    const drawn = await run('INSERT INTO t (v) VALUES (random()), (random()), (random()) RETURNING v');
    move();
    await run('COMMIT');
    expect(await other(ALL)).toEqual(drawn);
  });

  it.each([true, false])('keeps foreign keys at %s when the volume changes them', async (foreignKeys) => {
    const { engine, run, here, other, outcomeOf } = await start();
    await run('CREATE TABLE child (t REFERENCES t ON DELETE CASCADE)');
    engine.applySettings({ ...sqlSettingsOf({}), foreignKeys });
    await expect.poll(() => outcomeOf('REPLACE INTO t VALUES (1, 1)')).toBe('taken');
    await here('INSERT INTO child VALUES (1)', 'BEGIN IMMEDIATE', 'REPLACE INTO t VALUES (1, 2)');
    engine.applySettings({ ...sqlSettingsOf({}), foreignKeys: !foreignKeys });
    await run('COMMIT');
    expect(
      await other('SELECT count(*), foreign_keys FROM pragma_foreign_keys LEFT JOIN child WHERE t'),
    ).toEqual(foreignKeys ? [0n, null] : [1n, 1n]);
  });

  it.each([
    'ANALYZE',
    "UPDATE sqlite_stat1 SET stat = iif(idx = 'by_a', '60 60 1', '60 1 1')",
    'BEGIN; ANALYZE; ROLLBACK',
  ])('has the plans of its first run after %s', async (sql) => {
    const { connection, run, here, outcomeOf, move } = await start();
    const script = (text: string) => connection.runScript(text, { consistency: 'strong' });
    const unordered = 'SELECT id FROM job WHERE a = 0 AND b = 0';
    await script(`CREATE TABLE job (id INTEGER PRIMARY KEY, a, b, up, down);
      CREATE INDEX by_a ON job (a, up); CREATE INDEX by_b ON job (b, down);
      INSERT INTO job SELECT value, value / 3, 0, value, -value FROM generate_series(1, 60); ANALYZE;
      UPDATE job SET a = 0, b = id / 3`);
    await expect.poll(() => outcomeOf(unordered)).toBe('taken');
    await script(sql.startsWith('UPDATE') ? 'SELECT 1' : sql);
    await expect.poll(() => outcomeOf('DELETE FROM t')).toBe('taken');
    if (sql.startsWith('UPDATE')) expect(await outcomeOf(sql)).toBe('unfit');
    await expect.poll(() => outcomeOf('DELETE FROM t')).toBe('taken');
    await here('BEGIN IMMEDIATE', unordered);
    move();
    expect(await run(unordered)).toEqual(sql.endsWith('ROLLBACK') ? [1n, 2n] : [2n, 1n]);
    await run('COMMIT');
  });

  it('repeats a DELETE of all rows, which SQLite may do without visiting them', async () => {
    const { engine, run, here, other } = await start();
    // The writer thread keeps this statement, and compiles it again for the transaction's foreign keys.
    await valuesOf(await engine.connectToMerge(), 'DELETE FROM t');
    engine.applySettings({ ...sqlSettingsOf({}), foreignKeys: false });
    await expect
      .poll(async () => (await Promise.allSettled([here(insert('1'))]))[0].status)
      .toBe('fulfilled');
    await here('BEGIN IMMEDIATE', 'DELETE FROM t');
    engine.applySettings(sqlSettingsOf({}));
    await run('COMMIT');
    expect(await other(ALL)).toEqual([]);
  });

  it("comes before another's write, which then waits or fails as ever", async () => {
    const { run, here, connect, other } = await start();
    const impatient = await connect();
    await valuesOf(impatient, 'PRAGMA busy_timeout = 0');
    await expect
      .poll(async () => (await Promise.allSettled([here('DELETE FROM t')]))[0].status)
      .toBe('fulfilled');
    await here('BEGIN IMMEDIATE', insert('1'));
    await expect(valuesOf(impatient, insert('0'))).rejects.toThrow('SQLITE_BUSY');
    const waiting = other(insert("instr('abc', 'c')"));
    for (const sql of [insert('2'), 'COMMIT']) await run(sql);
    await waiting;
    expect(await other(ALL)).toEqual([1n, 2n, 3n]);
  });

  it("comes before the node's own writes", async () => {
    const { engine, run, here, other } = await start();
    await here('BEGIN IMMEDIATE', insert('1'));
    const waiting = valuesOf(await engine.connectToMerge(), insert('3'));
    for (const sql of [insert('2'), 'COMMIT']) await run(sql);
    await waiting;
    expect(await other(ALL)).toEqual([1n, 2n, 3n]);
  });

  it('keeps the snapshot of a transaction that has only read', async () => {
    const { run, here, other } = await start();
    await here('BEGIN', ALL);
    await other(insert('1'));
    expect(await run(ALL)).toEqual([]);
    await expect(run(insert('2'))).rejects.toThrow('SQLITE_BUSY');
  });

  it('lets a waiting write be cancelled', async () => {
    const { run, here, connect, other } = await start();
    await here('BEGIN IMMEDIATE', insert('1'));
    const [interrupted, closed] = [await connect(), await connect()];
    const waiting = Promise.allSettled([interrupted, closed].map((each) => valuesOf(each, insert('0'))));
    interrupted.interrupt();
    await closed.close();
    expect((await waiting).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    await run('COMMIT');
    expect(await other(ALL)).toEqual([1n]);
  });

  it('lets a block and the timeouts end it', async () => {
    const blocked = await start();
    await blocked.here('BEGIN IMMEDIATE', insert('1'));
    const error = { code: 'VOLUME_BLOCKED', message: 'blocked', extendedCode: null, offset: null };
    blocked.engine.applyBlock({ error, includesReads: false });
    await until(() => !blocked.connection.holdsWriterLock);
    blocked.engine.applyBlock(null);
    await expect(blocked.run('COMMIT')).rejects.toThrow('VOLUME_BLOCKED');

    const late = await start({ openMs: 0 }, { transactionTimeoutMs: 20 });
    await late.here('BEGIN IMMEDIATE');
    await until(() => !late.connection.holdsWriterLock);
    await expect(late.run(insert('1'))).rejects.toThrow('TRANSACTION_TIMEOUT');

    const wanted = await start({ waitMs: 0 });
    await wanted.here('BEGIN IMMEDIATE');
    const waiting = wanted.other(insert('1'));
    await until(() => wanted.connection.holdsUpWriters);
    await wanted.run('ROLLBACK');
    await waiting;
  });

  it("keeps a library's transaction from going on after a rollback that its SQL asked for", async () => {
    const { connection, run, other } = await start();
    const steps = [
      stepOf('BEGIN IMMEDIATE'),
      { ...stepOf('INSERT INTO t VALUES (1, 1)'), condition: { kind: 'ok', step: 0 } } as const,
    ];
    await connection.run(steps, { consistency: 'strong', onEvent: () => {} });
    await expect(run('INSERT OR ROLLBACK INTO t VALUES (1, 1)')).rejects.toThrow('UNIQUE');
    await expect(run(insert('2'))).rejects.toThrow('TRANSACTION_LOST');
    expect(await other(ALL)).toEqual([]);
  });

  it('survives a crash of SQLite on the main thread', async () => {
    const { run, here, other } = await start();
    await here('BEGIN IMMEDIATE', insert('1'));
    vi.spyOn(AttemptRunner.prototype, 'run').mockImplementationOnce(() => {
      throw new RangeError('Maximum call stack size exceeded');
    });
    for (const sql of [insert('2'), 'COMMIT']) await run(sql);
    expect(await other(ALL)).toEqual([1n, 2n]);
  });

  it('loses the whole transaction if a result differs', async () => {
    const { run, here, other, move } = await start();
    const { add } = OpenTransaction.prototype;
    vi.spyOn(OpenTransaction.prototype, 'add').mockImplementation(function (
      this: OpenTransaction,
      statements,
      ...rest
    ) {
      add.call(
        this,
        statements.map((statement) => ({ ...statement, rows: statement.rows.map(() => [7n]) })),
        ...rest,
      );
    });
    await here('BEGIN IMMEDIATE', insert('1'), ALL);
    move();
    for (const sql of [insert('2'), 'COMMIT']) await expect(run(sql)).rejects.toThrow('TRANSACTION_LOST');
    await other(insert('3'));
    expect(await other(ALL)).toEqual([3n]);
  });

  it('loses the whole transaction if no thread takes it', async () => {
    const { connection, run, here, other, move } = await start();
    await tenants.unassignment();
    await here('BEGIN IMMEDIATE', insert('1'));
    vi.spyOn(Dispatcher.prototype, 'request').mockImplementationOnce((waiter) => {
      waiter.refuse(new TidemarkError('OVERLOADED', 'no thread'));
    });
    move();
    expect([connection.isAutocommit, connection.holdsWriterLock]).toEqual([false, false]);
    for (const sql of [insert('2'), 'COMMIT']) await expect(run(sql)).rejects.toThrow('TRANSACTION_LOST');
    expect(await other(ALL)).toEqual([]);
  });
});
