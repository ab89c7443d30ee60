/**
 * A spare thread with SQLite loaded is kept ready, and an engine that gets it works like any other.
 */
import { Worker } from 'node:worker_threads';
import { afterEach, expect, it, vi } from 'vitest';
import type { Engine } from '../../../compute-node/engine/api.ts';
import { openEngine } from '../../../compute-node/engine/engine.ts';
import { EngineWorkers } from '../../../compute-node/engine/engine-workers.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import { engineWorkerUrl } from '../../support/engine-worker.ts';
import { testLimits } from '../../support/core-harness.ts';
import { MemoryVolume } from '../../support/memory-volume.ts';
import { until } from '../../support/until.ts';

const workers = new EngineWorkers(engineWorkerUrl);
afterEach(() => workers.close());

it('a spare thread is ready soon after one was taken, and works', async () => {
  expect(workers.spares).toBe(0);
  for (let round = 0; round < 3; round += 1) {
    const opening = openEngine({
      volume: new MemoryVolume(),
      workerUrl: engineWorkerUrl,
      worker: workers.take(),
      limits: testLimits,
    });
    expect(workers.spares).toBe(0);
    const engine = await opening;
    const connection = await engine.connect({ readonly: false });
    const rows: unknown[] = [];
    const statement = { sql: 'select 1 + 1', args: [], namedArgs: [], wantRows: true };
    await connection.run([{ statement, condition: null }], {
      consistency: 'strong',
      onEvent: (event) => {
        if (event.kind === 'rows') rows.push(...event.rows);
      },
    });
    expect(rows).toEqual([[2n]]);
    await engine.close();
    await until(() => workers.spares > 0);
  }
});

it('up to four threads that were given back are reused, and all but one end after 30 seconds', async () => {
  const own = new EngineWorkers(new URL('data:text/javascript,setInterval(() => {}, 1e6)'), 60_000);
  const taken = Array.from({ length: 5 }, () => own.take());
  const running = () => taken.map(({ threadId }) => threadId !== -1);
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  for (const worker of taken) own.giveBack(worker);
  expect(own.spares).toBe(4);
  expect(own.take()).toBe(taken[4]);
  vi.advanceTimersByTime(30_000);
  vi.useRealTimers();
  await expect.poll(running).toEqual([false, false, false, true, true]);
  expect(own.take()).toBe(taken[3]);
  await own.close();
  expect(running()).not.toContain(true);
});

it('two threads are started in advance on request', async () => {
  const own = new EngineWorkers(engineWorkerUrl, 60_000);
  await own.whenReady(2);
  // Thread ids rise, so a thread with a lower id was started earlier.
  const later = new Worker('', { eval: true }).threadId;
  expect([own.take(), own.take(), own.take()].map(({ threadId }) => threadId < later)).toEqual([
    true,
    true,
    false,
  ]);
  await own.close();
});

it('a thread that failed before an engine was opened on it is replaced', async () => {
  const worker = workers.take();
  await worker.terminate();
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    worker,
    limits: testLimits,
  });
  await engine.close();
});

it('a thread serves one volume after another, and exposes nothing of the previous one', async () => {
  const own = new EngineWorkers(engineWorkerUrl, 60_000);
  const worker = own.take();
  const run = async (engine: Engine, sql: string): Promise<unknown[]> => {
    const connection = await engine.connect({ readonly: false });
    const events: unknown[] = [];
    const statement = { sql, args: [], namedArgs: [], wantRows: true };
    await connection.run([{ statement, condition: null }], {
      consistency: 'strong',
      onEvent: (event) => {
        if (event.kind === 'rows') events.push(...event.rows);
        if (event.kind === 'step-error') events.push(event.error.message);
      },
    });
    await connection.close();
    return events;
  };
  for (let round = 1; round <= 3; round += 1) {
    const engine = await openEngine({
      volume: new MemoryVolume(),
      workerUrl: engineWorkerUrl,
      worker,
      onWorkerFree: (free) => own.retire(free),
      limits: testLimits,
    });
    expect(await run(engine, 'select count(*) from sqlite_schema')).toEqual([[0n]]);
    await run(engine, `create table t${round} as select ${round} as n`);
    await run(engine, 'create temp table kept (n)');
    expect(await run(engine, `select n from t${round}`)).toEqual([[BigInt(round)]]);
    await engine.close();
    await until(() => own.spares > 0);
    expect(own.take()).toBe(worker);
  }
  await own.close();
});

it('a thread is terminated with an engine that is still in use', async () => {
  const own = new EngineWorkers(engineWorkerUrl);
  const worker = own.take();
  const engine = await openEngine({
    volume: new MemoryVolume(),
    workerUrl: engineWorkerUrl,
    worker,
    onWorkerFree: (free) => own.retire(free),
    limits: testLimits,
  });
  await engine.connect({ readonly: false });
  await engine.close(new TidemarkError('BACKTRACKED', 'gone back'));
  await until(() => worker.threadId === -1);
  await own.close();
});

it('threads for long reads are limited, but a volume that has none always gets one', async () => {
  const idle = new EngineWorkers(new URL('data:text/javascript,setInterval(() => {}, 1e6)'));
  const taken = Array.from({ length: 20 }, () => idle.takeReader(false));
  expect(taken.filter((worker) => worker !== null)).toHaveLength(16);
  expect(idle.takeReader(true)).not.toBe(null);
  expect(idle.takeReader(false)).toBe(null);
  await idle.close();
});
