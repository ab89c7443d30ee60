/** How long a volume waits behind another, in simulated time, with threads that never answer. */
import { EventEmitter } from 'node:events';
import type { Worker } from 'node:worker_threads';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { openEngine } from '../../../../../compute-node/engine/volume/engine.ts';
import type { EngineWorkers } from '../../../../../compute-node/engine/pool/engine-workers.ts';
import { ACTIVITY, type ThreadSetup } from '../../../../../compute-node/engine/thread-messages.ts';
import { DEFAULT_POOL_LIMITS } from '../../../../../compute-node/engine/pool/limits.ts';
import { ThreadPool } from '../../../../../compute-node/engine/pool/thread-pool.ts';
import { toPageNumber } from '../../../../../src/log/lsn.ts';
import { testLimits } from '../../../../support/engine/core-harness.ts';
import { MemoryVolume } from '../../../../support/engine/memory-volume.ts';
import { valuesOf } from '../../../../support/engine/tenants.ts';

let volume: MemoryVolume;
beforeEach(() => {
  vi.useFakeTimers();
  volume = new MemoryVolume();
});
afterEach(() => {
  volume.depose();
  vi.useRealTimers();
});

/** Assignments a volume with a statement in a thread that another volume then claims. */
async function behindNeighbour(isSlow: boolean, maxSqlThreads = 8) {
  const activities: Int32Array[] = [];
  const take = () => {
    const worker: EventEmitter = Object.assign(new EventEmitter(), {
      ref: () => {},
      unref: () => {},
      terminate: () => worker.emit('exit'),
      performance: { eventLoopUtilization: () => ({ active: 0, idle: 0 }) },
      postMessage: ({ kind, activity }: ThreadSetup) => kind === 'thread' && activities.push(activity),
    });
    return { worker: worker as Worker, loaded: Promise.resolve() };
  };
  const onScarce = vi.fn();
  const pool = new ThreadPool({ take } as EngineWorkers, { maxSqlThreads }, onScarce);
  const connection = await openEngine({ volume, pool, limits: testLimits }).connect({ readonly: false });
  const outcome = valuesOf(connection, 'SELECT 1').catch((error: unknown) => error);
  await vi.advanceTimersByTimeAsync(0);
  const activity = activities[0]!;
  activity[ACTIVITY.claim] = 1;
  activity[ACTIVITY.turn] = 1;
  activity[ACTIVITY.isSlow] = Number(isSlow);
  pool.dispatcher.watch();
  const assignmentsAfter = async (ms: number): Promise<number[]> => {
    await vi.advanceTimersByTimeAsync(ms);
    return pool.writers.map(({ assignments }) => assignments);
  };
  return { pool, outcome, activity, onScarce, assignmentsAfter };
}

it('leaves a slow neighbour within 50 ms, and ends the further thread once it is not needed', async () => {
  const { assignmentsAfter, activity } = await behindNeighbour(true);
  expect([await assignmentsAfter(5), await assignmentsAfter(45)]).toEqual([[1], [0, 1]]);
  activity.fill(0);
  expect(await assignmentsAfter(60_000)).toEqual([0]);
});

it('leaves a silent neighbour within 150 ms, but not one that may only be waiting for a core', async () => {
  const { assignmentsAfter } = await behindNeighbour(false);
  expect([await assignmentsAfter(100), await assignmentsAfter(50)]).toEqual([[1], [0, 1]]);
});

it('warns, and then takes the work back and refuses it, if all threads are kept', async () => {
  const { pool, assignmentsAfter, outcome, onScarce } = await behindNeighbour(true, 1);
  expect(await assignmentsAfter(DEFAULT_POOL_LIMITS.maxWaitMs + 10)).toEqual([0]);
  expect(await outcome).toMatchObject({
    code: 'OVERLOADED',
    nextStep: expect.stringContaining('--max-sql-threads'),
  });
  expect(pool.status).toMatchObject({ refusals: 1, waitingVolumes: 0 });
  expect(onScarce).toHaveBeenCalledOnce();
});

it('neither moves a volume without a write quorum nor lets it wait for ever', async () => {
  const { assignmentsAfter, outcome } = await behindNeighbour(true);
  volume.hold();
  volume.submit({ changes: [{ page: toPageNumber(1), kind: 'image', body: new Uint8Array(4_096) }] });
  expect([await assignmentsAfter(5_000), await assignmentsAfter(DEFAULT_POOL_LIMITS.maxWaitMs)]).toEqual([
    [1],
    [0],
  ]);
  expect(await outcome).toMatchObject({
    code: 'OVERLOADED',
    message: expect.stringContaining('not durable'),
  });
});
