/** Long reads continue in threads of their own, with the same results. */
import { afterEach, describe, expect, it } from 'vitest';
import type { Engine, EngineConnection, BatchEvent, SqlValue } from '../../../compute-node/engine/api.ts';
import { openEngine } from '../../support/engine/open-engine.ts';
import { stepOf, testLimits } from '../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../support/engine/memory-volume.ts';

const ENDLESS = 'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n';
/** This query takes at least a tenth of a second. */
const LONG =
  'WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n WHERE i < 300000) SELECT count(*), (SELECT group_concat(v) FROM t) FROM n';

const opened: Engine[] = [];
afterEach(async () => {
  await Promise.all(opened.splice(0).map((engine) => engine.close()));
});

async function open(maxReaders = Number.POSITIVE_INFINITY, volume = new MemoryVolume()) {
  let readers = 0;
  const mayTakeReader = (): boolean => {
    readers += 1;
    return readers <= maxReaders;
  };
  const engine = await openEngine({ volume, workerUrl: engineWorkerUrl, limits: testLimits, mayTakeReader });
  opened.push(engine);
  return { volume, engine, connect: () => engine.connect({ readonly: false }) };
}

async function query(
  connection: EngineConnection,
  sql: string,
  options: { readonly args?: readonly SqlValue[]; readonly signal?: AbortSignal } = {},
): Promise<SqlValue[][]> {
  const rows: SqlValue[][] = [];
  const { args = [], signal } = options;
  await connection.run([stepOf([sql, ...args])], {
    consistency: 'strong',
    ...(signal === undefined ? {} : { signal }),
    onEvent: (event: BatchEvent) => {
      if (event.kind === 'rows') for (const row of event.rows) rows.push([...row]);
      if (event.kind === 'step-error') throw new Error(`${event.error.code}: ${event.error.message}`);
    },
  });
  return rows;
}

describe('long reads', () => {
  it('block no other client, and end when they are interrupted', async () => {
    const { engine, connect } = await open();
    const [a, b, c] = [await connect(), await connect(), await connect()];
    await query(c, 'CREATE TABLE t (v)');
    const stop = new AbortController();
    const endless = [a, b].map((connection) => query(connection, ENDLESS, { signal: stop.signal }));
    const ended = Promise.allSettled(endless);
    for (let i = 0; i < 50; i += 1) {
      await query(c, 'INSERT INTO t VALUES (?)', { args: [BigInt(i)] });
      expect(await query(c, 'SELECT count(*) FROM t')).toEqual([[BigInt(i + 1)]]);
    }
    await expect.poll(() => engine.status().readerThreads).toBe(2);
    stop.abort();
    expect((await ended).map(({ status }) => status)).toEqual(['rejected', 'rejected']);
    expect(await query(a, 'SELECT count(*) FROM t')).toEqual([[50n]]);
  });

  it('stay in the writer thread if other volumes have all reader threads', async () => {
    const a = await (await open(0)).connect();
    await query(a, 'CREATE TABLE t AS SELECT 1 AS v');
    expect(await query(a, LONG)).toEqual([[300_000n, '1']]);
  });

  it('run beside a write that takes long, short ones too', async () => {
    const { connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await query(a, 'CREATE TABLE t (v)');
    await query(a, 'INSERT INTO t VALUES (1)');
    const stop = new AbortController();
    const writing = query(a, `INSERT INTO t ${ENDLESS}`, { signal: stop.signal });
    const ended = expect(writing).rejects.toThrow('interrupted');
    for (let i = 0; i < 20; i += 1) {
      await query(b, 'BEGIN');
      expect(await query(b, 'SELECT count(*) FROM t')).toEqual([[1n]]);
      await query(b, 'COMMIT');
    }
    stop.abort();
    await ended;
    await query(a, 'INSERT INTO t VALUES (2)');
    expect(await query(b, 'SELECT count(*) FROM t')).toEqual([[2n]]);
  });

  it('run beside a DROP TABLE, which SQLite does in one instruction', async () => {
    const first = await open();
    const loader = await first.connect();
    await query(loader, 'CREATE TABLE t AS SELECT 1 AS v');
    await query(
      loader,
      'CREATE TABLE big AS WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i + 1 FROM n LIMIT 8000) SELECT zeroblob(3000) FROM n',
    );
    await first.engine.close();
    const { volume, connect } = await open(Number.POSITIVE_INFINITY, first.volume);
    const [a, b] = [await connect(), await connect()];
    // This starts the reader thread, which could otherwise take longer than the drop.
    await query(b, LONG);
    volume.pagesRead = 0;
    volume.readDelayMs = 500;
    const dropping = query(a, 'DROP TABLE big');
    await expect.poll(() => volume.pagesRead).toBeGreaterThan(0);
    expect(await query(b, 'SELECT v, (SELECT count(*) FROM sqlite_schema) FROM t')).toEqual([[1n, 2n]]);
    expect(volume.pagesRead).toBeLessThan(8_000);
    volume.readDelayMs = 0;
    await dropping;
  });

  it('see what their transaction sees, whatever others write', async () => {
    const { connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await query(a, 'CREATE TABLE t (v)');
    await query(a, "INSERT INTO t VALUES ('old')");
    await query(a, 'BEGIN');
    expect(await query(a, 'SELECT v FROM t')).toEqual([['old']]);
    await query(b, "UPDATE t SET v = 'new'");
    expect(await query(a, LONG)).toEqual([[300_000n, 'old']]);
    expect(await query(b, LONG)).toEqual([[300_000n, 'new']]);
    await expect(query(a, "INSERT INTO t VALUES ('late')")).rejects.toThrow('SQLITE_BUSY');
    await query(a, 'COMMIT');
    expect(await query(a, LONG)).toEqual([[300_000n, 'new']]);
  });

  it("see their client's connection state", async () => {
    const { connect } = await open();
    const a = await connect();
    await query(a, 'CREATE TABLE t (id INTEGER PRIMARY KEY, v)');
    await query(a, 'INSERT INTO t VALUES (7, 1), (9, 2)');
    const long = LONG.replace('group_concat(v)', "last_insert_rowid() || ' ' || changes()");
    expect(await query(a, long)).toEqual([[300_000n, '9 2']]);
    await query(a, 'CREATE TEMP TABLE mine (v)');
    await query(a, "INSERT INTO mine VALUES ('own')");
    expect(await query(a, LONG.replace('FROM t', 'FROM mine'))).toEqual([[300_000n, 'own']]);
  });

  it('do not block short reads that arrived during a write, once that write is over', async () => {
    const { connect } = await open(1);
    const [a, b, c] = [await connect(), await connect(), await connect()];
    await query(a, 'CREATE TABLE t (v)');
    const stop = new AbortController();
    const ended = expect(query(c, ENDLESS, { signal: stop.signal })).rejects.toThrow('interrupted');
    await new Promise((resolve) => setTimeout(resolve, 500));
    const writing = query(a, `INSERT INTO t ${LONG.replace(', (SELECT group_concat(v) FROM t)', '')}`);
    await new Promise((resolve) => setTimeout(resolve, 30));
    // The endless read stops only afterwards, so a short read that waited for it would never end.
    expect(await query(b, 'SELECT count(*) < 2 FROM t')).toEqual([[1n]]);
    await writing;
    stop.abort();
    await ended;
  });

  it('end when they are interrupted together with what comes after them', async () => {
    const { connect } = await open();
    const a = await connect();
    const stop = new AbortController();
    const batches = [ENDLESS, 'SELECT 1', ENDLESS].map((sql) => query(a, sql, { signal: stop.signal }));
    const ended = Promise.allSettled(batches);
    await new Promise((resolve) => setTimeout(resolve, 500));
    stop.abort();
    expect((await ended).map(({ status }) => status)).toEqual(['rejected', 'rejected', 'rejected']);
  });

  it('end when they are interrupted while storage does not yet have their data', async () => {
    const { volume, connect } = await open();
    const [a, b] = [await connect(), await connect()];
    await query(a, 'CREATE TABLE t (v)');
    expect(await query(b, LONG)).toEqual([[300_000n, null]]);
    volume.hold();
    const writing = query(a, 'INSERT INTO t VALUES (1)');
    await expect.poll(() => volume.waiting, { interval: 1 }).toBeGreaterThan(0);
    const stop = new AbortController();
    const batch = b.run([stepOf('BEGIN'), stepOf(LONG)], {
      consistency: 'strong',
      signal: stop.signal,
      onEvent: () => {},
    });
    const ended = expect(batch).rejects.toThrow('interrupted');
    await new Promise((resolve) => setTimeout(resolve, 50));
    stop.abort();
    await ended;
    volume.release();
    await writing;
  });

  it('do not run ahead of a slow client, however many a batch has', async () => {
    const { engine, connect } = await open();
    const a = await connect();
    await query(a, 'CREATE TABLE t (v)');
    const long = LONG.replace('group_concat(v) FROM t', "printf('%.400000c', 'x')");
    await query(a, long);
    let take = (): void => {};
    const taken = new Promise<void>((resolve) => {
      take = resolve;
    });
    const before = engine.status().statements;
    let rows = 0;
    const batch = a.run(
      Array.from({ length: 10 }, () => stepOf(long)),
      {
        consistency: 'strong',
        onEvent: (event) => {
          if (event.kind === 'rows') rows += event.rows.length;
          return taken;
        },
      },
    );
    await new Promise((resolve) => setTimeout(resolve, 2_000));
    const begun = engine.status().statements - before;
    take();
    await batch;
    expect(begun).toBeLessThan(5);
    expect(rows).toBe(10);
  });
});
