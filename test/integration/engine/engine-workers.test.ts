/** A spare thread with SQLite loaded is kept ready. */
import { Worker } from 'node:worker_threads';
import { expect, it, onTestFinished } from 'vitest';
import { EngineWorkers } from '../../../compute-node/engine/pool/engine-workers.ts';
import { ThreadPool } from '../../../compute-node/engine/pool/thread-pool.ts';
import { engineWorkerUrl } from '../../support/engine/engine-worker.ts';

const IDLE_WORKER = new URL('data:text/javascript,setInterval(() => {}, 1e6)');

it('a spare thread is started soon after one was taken', async () => {
  const workers = new EngineWorkers(IDLE_WORKER);
  onTestFinished(() => workers.close());
  for (let round = 0; round < 2; round += 1) {
    workers.take();
    expect(workers.spares).toBe(0);
    await expect.poll(() => workers.spares).toBe(1);
  }
});

it('two threads are started in advance on request', async () => {
  const workers = new EngineWorkers(engineWorkerUrl, false);
  onTestFinished(() => workers.close());
  await workers.whenReady(2);
  // Thread ids rise, so a thread with a lower id was started earlier.
  const later = new Worker('', { eval: true }).threadId;
  expect([1, 2, 3].map(() => workers.take().worker.threadId < later)).toEqual([true, true, false]);
});

it('threads for long reads are limited, but a volume that has none, or fewer than another, gets one', () => {
  const pool = new ThreadPool(new EngineWorkers(IDLE_WORKER));
  onTestFinished(() => pool.close());
  const busy = { isIdle: () => false, evict: () => false, receive: () => {}, onLost: () => {} };
  const take = (isFirst: boolean, holder = 'greedy'): boolean =>
    pool.takeReader(isFirst, holder)?.admit(busy) !== undefined;
  expect(Array.from({ length: 20 }, () => take(false)).filter(Boolean)).toHaveLength(16);
  expect([take(true), take(false), take(false, 'quiet')]).toEqual([true, false, true]);
});
