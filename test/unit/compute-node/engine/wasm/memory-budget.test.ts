/** The memory budget of the process, over real SQL threads and volumes in memory. */
import { afterEach, expect, it } from 'vitest';
import { type Engine, type EngineConnection, SqlFailure } from '../../../../../compute-node/engine/api.ts';
import { runQueries } from '../../../../../compute-node/engine/volume/queries.ts';
import { openEngine } from '../../../../support/engine/open-engine.ts';
import { processMemoryBudget } from '../../../../../compute-node/engine/wasm/memory-budget.ts';
import { MIB } from '../../../../../src/base/limits.ts';
import { CoreHarness, testLimits } from '../../../../support/engine/core-harness.ts';
import { engineWorkerUrl } from '../../../../support/engine/engine-worker.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';

const BUDGET = { sqlMemoryBytes: 96 * MIB };
const REFUSAL = {
  code: 'SQLITE_NOMEM',
  message: expect.stringContaining('96 MiB (--sql-memory-bytes)') as string,
};

const megabytes = (count: number): string =>
  `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${count}) SELECT i, zeroblob(1000000) AS b FROM n`;
const HOG = `CREATE TEMP TABLE hog AS ${megabytes(90)}`;

const engines: Engine[] = [];
afterEach(async () => {
  await Promise.all(engines.splice(0).map((engine) => engine.close()));
  await expect.poll(() => processMemoryBudget.countedBytes).toBe(0);
});

/** The connection keeps its temporary tables in SQLite's heap. */
async function connectToNewVolume(): Promise<EngineConnection> {
  const limits = { ...testLimits, ...BUDGET };
  const engine = await openEngine({ volume: new MemoryVolume(), workerUrl: engineWorkerUrl, limits });
  engines.push(engine);
  const connection = await engine.connect({ readonly: false });
  await run(connection, 'PRAGMA temp_store = MEMORY');
  return connection;
}

/** Returns the rows, or the error. */
async function run(connection: EngineConnection, sql: string): Promise<unknown> {
  try {
    return (await runQueries(connection, [{ sql, args: [] }]))[0];
  } catch (error) {
    if (error instanceof SqlFailure) return error.error;
    throw error;
  }
}

it('is shared by all volumes, and leaves room for small statements', async () => {
  const [first, second] = [await connectToNewVolume(), await connectToNewVolume()];
  expect(await run(first, HOG)).toEqual([]);
  expect(await run(second, HOG)).toMatchObject(REFUSAL);
  expect(processMemoryBudget.countedBytes).toBeLessThanOrEqual(BUDGET.sqlMemoryBytes);
  expect(await run(second, 'CREATE TABLE t AS SELECT 1')).toEqual([]);
  expect(await run(first, 'SELECT count(*) FROM hog')).toEqual([[90n]]);
  await first.close();
  await expect.poll(() => run(second, HOG)).toEqual([]);
});

it('gets memory back after a transaction, and the connection keeps its state', async () => {
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    limits: { ...testLimits, ...BUDGET },
  });
  engines.push(engine);
  const connection = await engine.connect({ readonly: false });
  for (const sql of [
    'CREATE TABLE t (a)',
    'PRAGMA foreign_keys = OFF',
    'BEGIN',
    'INSERT INTO t (rowid) VALUES (7)',
  ])
    expect(await run(connection, sql)).toEqual([]);
  const values = Array.from({ length: 6 }, () => 'randomblob(15000000)');
  expect(await run(connection, `SELECT length(max(${values.join()}))`)).toEqual([[15_000_000n]]);
  expect(processMemoryBudget.countedBytes).toBeGreaterThan(BUDGET.sqlMemoryBytes / 2);
  expect(await run(connection, 'COMMIT')).toEqual([]);
  await expect.poll(() => processMemoryBudget.countedBytes).toBe(0);
  const state = 'SELECT last_insert_rowid(), changes(), foreign_keys, t.rowid FROM pragma_foreign_keys, t';
  expect(await run(connection, state)).toEqual([[7n, 1n, 0n, 7n]]);
});

it('leaves temporary files to the scratch quota, while they are open', async () => {
  const h = await CoreHarness.create({ limits: { ...BUDGET, tempBytes: 50 * MIB } });
  const c = h.connect();
  const sort = (count: number): string =>
    `SELECT count(b) FROM (${megabytes(count)} ORDER BY random() LIMIT 999)`;
  expect(h.errorOf(c, sort(200))).toMatchObject({
    code: 'SQLITE_FULL',
    message: expect.stringContaining('quota of 50 MiB'),
  });
  for (let i = 0; i < 3; i += 1) expect(h.rows(c, sort(40))).toEqual([[40n]]);
});

it('fails a row that cannot be allocated or is too large, and sends none of it', async () => {
  const row = `SELECT ${Array.from({ length: 5 }, (_, i) => `zeroblob(${15_000_000 + i})`).join(', ')}`;
  for (const [sqlMemoryBytes, code] of [
    [8 * MIB, 'SQLITE_NOMEM'],
    [128 * MIB, 'SQLITE_TOOBIG'],
  ] as const) {
    const h = await CoreHarness.create({ limits: { sqlMemoryBytes } });
    const [result] = h.run(h.connect(), row);
    expect([result?.error?.code, result?.rows.length]).toEqual([code, 0]);
  }
});
