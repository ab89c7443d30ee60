/**
 * Tests when output is sent. It is held until VDL covers it, confirmed after it was computed, and never sent
 * after the epoch has ended.
 */
import { afterEach, describe, expect, it, vi } from 'vitest';
import type {
  Engine,
  EngineConnection,
  EngineLimits,
  BatchEvent,
  RunOptions,
} from '../../../compute-node/engine/api.ts';
import { SqlFailure } from '../../../compute-node/engine/api.ts';
import { openEngine } from '../../support/engine/open-engine.ts';
import { STRONG } from '../../../compute-node/session/consistency.ts';
import { DEFAULT_SESSION_LIMITS } from '../../../compute-node/session/limits.ts';
import { idleTimers } from '../../../compute-node/session/idle-timers.ts';
import { Sessions } from '../../../compute-node/session/sessions.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { toLsn } from '../../../src/log/lsn.ts';
import { stepOf, testLimits } from '../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../support/engine/memory-volume.ts';
import { until } from '../../support/until.ts';

const ENDLESS =
  'SELECT max(i) FROM (WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g) SELECT i FROM g)';
const opened: Engine[] = [];
afterEach(async () => {
  await Promise.all(opened.splice(0).map((engine) => engine.close()));
});

async function open(limits: Partial<EngineLimits> = {}, volume = new MemoryVolume()) {
  const engine = await openEngine({
    volume,
    workerUrl: engineWorkerUrl,
    limits: { ...testLimits, ...limits },
  });
  opened.push(engine);
  const connect = () => engine.connect({ readonly: false });
  return { volume, engine, connect };
}

function start(
  connection: EngineConnection,
  sql: string | readonly string[],
  options: Partial<RunOptions> = {},
) {
  const events: BatchEvent[] = [];
  const statements = typeof sql === 'string' ? [sql] : sql;
  const finished = connection.run(
    statements.map((s) => stepOf(s)),
    {
      consistency: 'strong',
      onEvent: (event) => {
        events.push(event);
      },
      ...options,
    },
  );
  finished.catch(() => {});
  return { events, finished };
}

async function rows(
  connection: EngineConnection,
  sql: string,
  options: Partial<RunOptions> = {},
): Promise<unknown[]> {
  const { events, finished } = start(connection, sql, options);
  await finished;
  return events.flatMap((event) => {
    if (event.kind === 'step-error') throw new Error(`${event.error.code}: ${event.error.message}`);
    return event.kind === 'rows' ? [...event.rows] : [];
  });
}

/** Waits long enough for an unwanted event to show. */
const settle = (ms = 40) => new Promise((resolve) => setTimeout(resolve, ms));

describe('output', () => {
  it('of a commit waits for VDL, while the next transactions go on', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.hold();
    const first = start(a, 'INSERT INTO t VALUES (1)');
    const second = start(b, 'INSERT INTO t VALUES (2)');
    await until(() => volume.mtrs.length === 3 && volume.waiting === 2);
    await settle();
    expect([first.events, second.events]).toEqual([[], []]);
    volume.advanceTo(volume.mtrs[1]?.cpl ?? 0);
    expect((await first.finished).lsn).toBe(volume.mtrs[1]?.cpl);
    await settle();
    expect(second.events).toEqual([]);
    volume.release();
    expect((await second.finished).lsn).toBe(volume.headLsn);
  });

  it('of a read that saw the head waits for VDL too', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.hold();
    const write = start(a, 'INSERT INTO t VALUES (1)');
    await until(() => volume.waiting === 1);
    const zeroRow = start(b, 'DELETE FROM t WHERE x = 99');
    const inTransaction = start(await connect(), ['BEGIN', 'SELECT * FROM t', 'COMMIT']);
    const other = await rows(await connect(), 'SELECT * FROM t');
    await until(() => volume.waiting === 3);
    await settle();
    expect(other).toEqual([]);
    expect([write.events, zeroRow.events, inTransaction.events]).toEqual([[], [], []]);
    volume.release();
    await Promise.all([write.finished, zeroRow.finished, inTransaction.finished]);
    expect(inTransaction.events).toContainEqual({ kind: 'rows', rows: [[1n]] });
  });

  it('of a strong read is confirmed after it was computed; other levels are not', async () => {
    const { volume, connect } = await open();
    const a = await connect();
    await rows(a, 'CREATE TABLE t (x)');
    expect(volume.confirmations).toBe(0);
    let confirm: () => void = () => {};
    volume.confirmation = new Promise((resolve) => {
      confirm = resolve;
    });
    const strong = start(a, 'SELECT count(*) FROM t');
    await until(() => volume.confirmations === 1);
    await settle();
    expect(strong.events).toEqual([]);
    const b = await connect();
    expect(await rows(b, 'SELECT count(*) FROM t', { consistency: 'snapshot' })).toEqual([[0n]]);
    expect(await rows(b, 'SELECT count(*) FROM t', { consistency: 'session', minLsn: volume.vdl })).toEqual([
      [0n],
    ]);
    expect(volume.confirmations).toBe(1);
    // A commit proves by its own quorum what a confirmation would.
    await rows(b, 'INSERT INTO t VALUES (1)');
    expect(volume.confirmations).toBe(1);
    const zeroRow = start(b, 'DELETE FROM t WHERE x = 99');
    await until(() => volume.confirmations === 2);
    await settle();
    expect(zeroRow.events).toEqual([]);
    confirm();
    await Promise.all([strong.finished, zeroRow.finished]);
  });

  it('that cannot be confirmed is never sent', async () => {
    const { volume, connect } = await open();
    const a = await connect();
    await rows(a, 'CREATE TABLE t (x)');
    volume.confirmation = Promise.reject(new TidemarkError('NO_QUORUM', 'no node responds'));
    volume.confirmation.catch(() => {});
    const read = start(a, 'SELECT count(*) FROM t');
    await expect(read.finished).rejects.toMatchObject({ code: 'NO_QUORUM' });
    expect(read.events).toEqual([]);
    volume.confirmation = null;
    expect(await rows(a, 'SELECT count(*) FROM t')).toEqual([[0n]]);
  });

  it('of a commit whose outcome is unknown says so; the engine goes on', async () => {
    const { volume, connect } = await open();
    const a = await connect();
    await rows(a, 'CREATE TABLE t (x)');
    volume.hold();
    const lost = start(a, 'INSERT INTO t VALUES (1)');
    await until(() => volume.waiting === 1);
    volume.failWaiting('OUTCOME_UNKNOWN');
    await expect(lost.finished).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(lost.events).toEqual([]);
    volume.release();
    expect(await rows(a, 'SELECT count(*) FROM t')).toEqual([[1n]]);
  });

  it('for a session starts at its token', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.hold();
    start(a, 'INSERT INTO t VALUES (1)');
    await until(() => volume.waiting === 1);
    const token = volume.headLsn;
    const read = start(b, 'SELECT count(*) FROM t', { consistency: 'session', minLsn: token });
    const after = start(b, 'SELECT 2', { consistency: 'snapshot' });
    await settle();
    expect([read.events, after.events]).toEqual([[], []]);
    volume.release();
    await Promise.all([read.finished, after.finished]);
    expect(read.events).toContainEqual({ kind: 'rows', rows: [[1n]] });
    await expect(
      start(b, 'SELECT 1', { consistency: 'session', minLsn: toLsn(token + 1_000) }).finished,
    ).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  });

  it('for a session whose token came from a newer writer is refused as by a deposed writer', async () => {
    const { volume, connect } = await open();
    const connection = await connect();
    volume.confirmation = Promise.reject(new TidemarkError('DEPOSED', 'a newer writer has the volume'));
    volume.confirmation.catch(() => {});
    const minLsn = toLsn(volume.headLsn + 1_000);
    const read = start(connection, 'SELECT 1', { consistency: 'session', minLsn });
    await expect(read.finished).rejects.toMatchObject({ code: 'DEPOSED' });
  });

  it('waits for a slow client, and does not pile up', async () => {
    const { connect } = await open();
    const a = await connect();
    await rows(a, 'CREATE TABLE t (x)');
    await rows(
      a,
      'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<40000) INSERT INTO t SELECT hex(zeroblob(50)) FROM g',
    );
    let given = 0;
    let hasWaited = false;
    let letGo: () => void = () => {};
    const read = start(a, 'SELECT * FROM t', {
      onEvent: (event) => {
        if (event.kind !== 'rows') return;
        given += event.rows.length;
        if (given < 5_000 || hasWaited) return;
        hasWaited = true;
        return new Promise<void>((resolve) => {
          letGo = resolve;
        });
      },
    });
    await until(() => hasWaited);
    await settle(200);
    expect(given).toBeLessThan(10_000);
    letGo();
    await read.finished;
    expect(given).toBe(40_000);
  });
});

describe('a read that starts after a commit was acknowledged', () => {
  it('sees it, however late the engine learns the VDL', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.vdlListenerDelayMs = 300;
    for (let i = 1; i <= 3; i += 1) {
      await rows(a, `INSERT INTO t VALUES (${i})`);
      expect(await rows(b, 'SELECT max(x) FROM t')).toEqual([[BigInt(i)]]);
    }
  });
});

describe('the end of the epoch', () => {
  it('fails everything in flight, and everything after', async () => {
    const { volume, engine, connect } = await open();
    const [a, b, c] = [await connect(), await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.hold();
    const write = start(a, 'INSERT INTO t VALUES (1)');
    await until(() => volume.waiting === 1);
    const read = start(b, ENDLESS);
    await settle();
    volume.depose();
    // The submitted write may still have become durable.
    await expect(write.finished).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await expect(read.finished).rejects.toMatchObject({ code: 'DEPOSED' });
    await expect(start(c, 'SELECT 1').finished).rejects.toMatchObject({ code: 'DEPOSED' });
    await expect(engine.connect({ readonly: false })).rejects.toMatchObject({ code: 'DEPOSED' });
    expect([write.events, read.events]).toEqual([[], []]);
    await c.close();
  });

  it('still reports which connections had a transaction open', async () => {
    const { volume, connect } = await open();
    const [inside, outside] = [await connect(), await connect()];
    await rows(inside, 'BEGIN');
    await rows(outside, 'SELECT 1');
    expect([inside.hasEnded, outside.hasEnded]).toEqual([false, false]);
    volume.depose();
    await until(() => outside.hasEnded);
    expect([inside.isAutocommit, outside.isAutocommit]).toEqual([false, true]);
    const stream = new Sessions(DEFAULT_SESSION_LIMITS, idleTimers).open(async () => inside);
    await stream.open();
    const insert = () =>
      stream.run({ steps: [stepOf('INSERT INTO t VALUES (1)')], onEvent: () => {}, consistency: STRONG });
    await expect(insert()).rejects.toMatchObject({ code: 'TRANSACTION_LOST' });
    // The statement must not run on the next engine outside its transaction.
    await expect(insert()).rejects.toMatchObject({ code: 'TRANSACTION_LOST' });
    await outside.close();
  });

  it('is noticed when the volume refuses an MTR permanently', async () => {
    const volume = new MemoryVolume();
    const ended: TidemarkError[] = [];
    const engine = await openEngine({
      volume,
      workerUrl: engineWorkerUrl,
      limits: testLimits,
      onEnded: (reason) => ended.push(reason),
    });
    opened.push(engine);
    const a = await engine.connect({ readonly: false });
    await rows(a, 'CREATE TABLE t (x)');
    volume.submitError = 'TOO_LARGE';
    await expect(start(a, 'INSERT INTO t VALUES (1)').finished).rejects.toBeInstanceOf(TidemarkError);
    expect(ended).toMatchObject([{ code: 'TOO_LARGE' }]);
    expect(volume.mtrs.length).toBe(1);
  });
});

describe('a volume that is full', () => {
  it('gets its MTRs later, in order; nothing new starts meanwhile', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    volume.submitError = 'OVERLOADED';
    // If the engine learned earlier that the volume is full, it would not start the first write.
    vi.spyOn(volume, 'submit').mockImplementationOnce((mtr) => {
      volume.setWritable(false);
      return volume.submit(mtr);
    });
    const first = start(a, 'INSERT INTO t VALUES (1)');
    await until(() => volume.submits === 2);
    await settle();
    const second = start(b, 'INSERT INTO t VALUES (2)');
    await settle(100);
    expect([volume.mtrs.length, volume.submits]).toEqual([1, 2]);
    volume.submitError = null;
    volume.setWritable(true);
    await Promise.all([first.finished, second.finished]);
    expect(await rows(a, 'SELECT x FROM t')).toEqual([[1n], [2n]]);
  });
});

describe('connections', () => {
  it('stop a running statement on interrupt and on abort', async () => {
    const { connect } = await open();
    const a = await connect();
    const endless = start(a, ENDLESS);
    await settle();
    a.interrupt();
    await endless.finished;
    expect(endless.events).toMatchObject([{ kind: 'step-error', error: { code: 'SQLITE_INTERRUPT' } }]);
    const abort = new AbortController();
    const aborted = start(a, ENDLESS, { signal: abort.signal });
    await settle();
    abort.abort();
    await expect(aborted.finished).rejects.toMatchObject({ code: 'INTERRUPTED' });
    expect(await rows(a, 'SELECT 1')).toEqual([[1n]]);
  });

  it('stop all their pending work when they close', async () => {
    const { connect } = await open();
    const a = await connect();
    const batches = [start(a, ENDLESS), start(a, ENDLESS), start(a, ENDLESS)];
    await settle();
    const outcomes = Promise.allSettled(batches.map(({ finished }) => finished));
    await a.close();
    await outcomes;
    // A batch that saw the interrupt before its connection did may report it.
    const output = batches.flatMap(({ events }) => events);
    for (const event of output) expect(event).toMatchObject({ error: { code: 'SQLITE_INTERRUPT' } });
    // The new connection uses the same slot.
    expect(await rows(await connect(), 'SELECT 1')).toEqual([[1n]]);
  });

  it('roll back and release the lock when they close, even in the middle of a statement', async () => {
    const { connect } = await open({ busyTimeoutMs: 30_000 });
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    await start(a, ['BEGIN IMMEDIATE', 'INSERT INTO t VALUES (1)']).finished;
    expect([a.isAutocommit, a.holdsWriterLock]).toEqual([false, true]);
    const running = start(a, ENDLESS);
    const waiting = start(b, 'INSERT INTO t VALUES (2)');
    await settle();
    await a.close();
    await a.close();
    await running.finished.catch(() => {});
    await waiting.finished;
    expect(await rows(b, 'SELECT x FROM t')).toEqual([[2n]]);
    await expect(start(a, 'SELECT 1').finished).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });

  it('are bounded in number', async () => {
    const { connect } = await open({ maxConnections: 3 });
    const all = [await connect(), await connect(), await connect()];
    await expect(connect()).rejects.toMatchObject({ code: 'OVERLOADED' });
    await all[1]?.close();
    await connect();
  });

  it("report a script's error, and describe statements", async () => {
    const { connect } = await open();
    const a = await connect();
    await a.runScript('CREATE TABLE t (x INTEGER); INSERT INTO t VALUES (1)', { consistency: 'strong' });
    const error = await a
      .runScript('INSERT INTO nowhere VALUES (1)', { consistency: 'strong' })
      .catch((e) => e);
    expect(error).toBeInstanceOf(SqlFailure);
    expect(error.error).toMatchObject({ code: 'SQLITE_ERROR', message: 'no such table: nowhere' });
    expect(await a.describe('SELECT x FROM t WHERE x = :a')).toEqual({
      parameters: [{ name: ':a' }],
      columns: [{ name: 'x', declaredType: 'INTEGER' }],
      isExplain: false,
      isReadonly: true,
    });
    await expect(a.describe('SELEC')).rejects.toBeInstanceOf(SqlFailure);
  });

  it('learn that their transaction was rolled back', async () => {
    const { connect } = await open({ transactionTimeoutMs: 100 });
    const a = await connect();
    await rows(a, 'CREATE TABLE t (x)');
    await start(a, ['BEGIN IMMEDIATE', 'INSERT INTO t VALUES (1)']).finished;
    await until(() => !a.holdsWriterLock);
    expect(a.isAutocommit).toBe(false);
    const late = start(a, 'COMMIT');
    await late.finished;
    expect(late.events).toMatchObject([{ kind: 'step-error', error: { code: 'TRANSACTION_TIMEOUT' } }]);
    expect(await rows(a, 'SELECT * FROM t')).toEqual([]);
  });
});

describe('reading from storage', () => {
  it('reports the lowest read point, and moves it on', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await rows(a, 'CREATE TABLE t (x)');
    await start(b, ['BEGIN', 'SELECT * FROM t']).finished;
    const held = volume.vdl;
    for (let i = 0; i < 5; i += 1) await rows(a, 'INSERT INTO t VALUES (1)');
    await settle(1_200);
    expect(volume.lowestReported).toBeLessThanOrEqual(held);
    await start(b, 'COMMIT').finished;
    await until(() => volume.lowestReported === volume.vdl);
  });

  it('fails with the reason when storage does, and goes on after', async () => {
    const volume = new MemoryVolume();
    const first = await open({}, volume);
    const a = await first.connect();
    await rows(a, 'CREATE TABLE t (x)');
    await rows(a, 'INSERT INTO t VALUES (1)');
    await first.engine.close();
    const { connect } = await open({}, volume);
    volume.readError = 'NO_QUORUM';
    const b = await connect();
    const read = start(b, 'SELECT * FROM t');
    await read.finished;
    expect(read.events).toMatchObject([{ kind: 'step-error', error: { code: 'NO_QUORUM' } }]);
    volume.readError = null;
    expect(await rows(b, 'SELECT * FROM t')).toEqual([[1n]]);
  });

  it('scans with read-ahead: few requests, and a bounded cache', async () => {
    const volume = new MemoryVolume();
    const first = await open({}, volume);
    const a = await first.connect();
    await rows(a, 'CREATE TABLE t (id INTEGER PRIMARY KEY, x)');
    await rows(
      a,
      'WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<20000) INSERT INTO t SELECT i, hex(zeroblob(400)) FROM g',
    );
    await first.engine.close();
    const { engine, connect } = await open({ pageCacheBytes: 4 * 1024 * 1024 }, volume);
    volume.readDelayMs = 1;
    volume.readRequests.length = 0;
    volume.pagesRead = 0;
    const b = await connect();
    expect(await rows(b, 'SELECT count(*), sum(length(x)) FROM t')).toEqual([[20000n, 16000000n]]);
    const pages = engine.status().databasePages;
    expect(pages).toBeGreaterThan(4_000);
    expect(volume.readRequests.length).toBeLessThan(pages / 20);
    expect(volume.pagesRead).toBeLessThan(pages * 1.1);
    const { pageCache } = engine.status();
    expect(pageCache.bytes).toBeLessThanOrEqual(pageCache.limitBytes);
  });

  it('reads ahead the rows of an index range, in both directions, and hardly beyond it', async () => {
    const volume = new MemoryVolume();
    const first = await open({}, volume);
    const a = await first.connect();
    await rows(a, 'CREATE TABLE other (x)');
    await rows(a, 'CREATE TABLE t (id INTEGER PRIMARY KEY, k, owner, x)');
    await rows(
      a,
      `WITH RECURSIVE g(i) AS (SELECT 1 UNION ALL SELECT i+1 FROM g WHERE i<20000)
       INSERT INTO t SELECT i, i * 7919 % 20011, i * 7919 % 2003, hex(zeroblob(400)) FROM g`,
    );
    await rows(a, 'CREATE INDEX t_k ON t (k)');
    await rows(a, 'CREATE INDEX t_owner ON t (owner)');
    await first.engine.close();
    const costOf = async (where: string, options = {}) => {
      const { engine, connect } = await open(options, volume);
      const b = await connect();
      await rows(b, 'SELECT * FROM other');
      volume.readRequests.length = 0;
      volume.pagesRead = 0;
      const found = await rows(b, `SELECT length(x) FROM t WHERE ${where}`);
      await engine.close();
      return { rows: found.length, requests: volume.readRequests.length, pages: volume.pagesRead };
    };
    for (const order of ['ASC', 'DESC']) {
      const range = await costOf(`k BETWEEN 5000 AND 6500 ORDER BY k ${order}`);
      expect(range.rows).toBeGreaterThan(1_400);
      expect(range.requests).toBeLessThan(range.rows / 10);
      expect(range.pages).toBeLessThan(range.rows * 1.3);
    }
    // These rows fill the cache several times, while SQLite reads the table's root only once.
    const long = await costOf('k BETWEEN 5000 AND 11000', { pageCacheBytes: 4 * 1024 * 1024 });
    expect(long.requests).toBeLessThan(long.rows / 10);
    const oneValue = await costOf('owner = 1000');
    expect(oneValue.rows).toBe(10);
    // Each row may need an interior page too, and the index and the table's root take three.
    expect(oneValue.pages).toBeLessThanOrEqual(23);
  });

  it('a page that comes late can be interrupted', async () => {
    const volume = new MemoryVolume();
    const first = await open({}, volume);
    await rows(await first.connect(), 'CREATE TABLE t (x)');
    await first.engine.close();
    const { connect } = await open({}, volume);
    volume.readDelayMs = 3_000;
    const b = await connect();
    const read = start(b, 'SELECT * FROM t');
    await settle(100);
    b.interrupt();
    await read.finished;
    expect(read.events).toMatchObject([{ kind: 'step-error', error: { code: 'SQLITE_INTERRUPT' } }]);
  });

  it('tells only its own client that a large commit does not fit, so that the others retry', async () => {
    const volume = new MemoryVolume();
    volume.submitLarge = () => Promise.reject(new TidemarkError('DISK_FULL', 'no room'));
    const limits = { ...testLimits, transactionMemoryBytes: 65_536 };
    const engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits });
    opened.push(engine);
    const [a, b] = [await engine.connect({ readonly: false }), await engine.connect({ readonly: false })];
    await rows(a, 'CREATE TABLE t (x)');
    const large = start(a, 'INSERT INTO t VALUES (randomblob(1000000))');
    await expect(large.finished).rejects.toMatchObject({ code: 'DISK_FULL' });
    await expect(start(b, 'SELECT 1').finished).rejects.toMatchObject({ code: 'DEPOSED' });
  });
});
