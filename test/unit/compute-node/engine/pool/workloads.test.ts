/** The threads, moves and waits of whole workloads, in simulated time. */
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { OWN_THREADS } from '../../../../../compute-node/engine/pool/shared-turns.ts';
import {
  type Batch,
  type ModelVolume,
  pause,
  SimulatedPool,
} from '../../../../support/engine/simulated-pool.ts';

const SHORT: Batch = { ms: 1 };
const BEGIN: Batch = { ms: 1, keeps: 'openly' };
const ENDLESS: Batch = { ms: Number.POSITIVE_INFINITY, isSlow: true };
const UNYIELDING: Batch = { ms: Number.POSITIVE_INFINITY };

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

async function finish<T>(work: Promise<T>): Promise<T> {
  let isOver = false;
  void Promise.allSettled([work]).then(() => {
    isOver = true;
  });
  while (!isOver) await vi.advanceTimersByTimeAsync(10);
  return work;
}

/** Runs the batch on all volumes at once, and returns the longest time that one took. */
async function onAll(volumes: ModelVolume[], batch: Batch): Promise<number> {
  return Math.max(...(await finish(Promise.all(volumes.map((volume) => volume.run(batch))))));
}

/** Lets each client take the least recently used volume, for `count` requests in all. */
function load(
  volumes: ModelVolume[],
  clients: number,
  count: number,
  request: (volume: ModelVolume) => Promise<unknown>,
) {
  const free = [...volumes];
  let left = count;
  const client = async (): Promise<void> => {
    while (left-- > 0) {
      const volume = free.shift()!;
      await request(volume);
      free.push(volume);
    }
  };
  return finish(Promise.all(Array.from({ length: clients }, client)));
}

const mostCompany = (volumes: ModelVolume[]): number => Math.max(...volumes.map((v) => v.mostCompany));

describe('short statements', () => {
  it('of a lone client set no timer', async () => {
    const volumes = new SimulatedPool().volumes(3);
    await onAll(volumes, SHORT);
    await vi.advanceTimersByTimeAsync(20);
    const timers = vi.getTimerCount();
    void volumes[0]?.run(SHORT);
    // The model of the thread has one.
    expect(vi.getTimerCount()).toBe(timers + 1);
  });

  it.each([2, 4])('spread over %i cores and no further', async (cores) => {
    const world = new SimulatedPool({ cores });
    await load(world.volumes(200), 32, 4_000, (volume) => volume.run({ ms: 4 }));
    expect(world.models.size).toBe(cores);
    expect(world.pool.status.moves).toBeLessThan(400);
  });

  it.each([16, 1_000])(
    'of %i clients on 1,000 cold volumes do not thrash when some miss a page',
    async (clients) => {
      const world = new SimulatedPool();
      let sent = 0;
      await load(world.volumes(1_000), clients, 2_000, (volume) =>
        volume.run(++sent % 10 === 0 ? { ms: 8, isSlow: true } : SHORT),
      );
      expect(world.models.size).toBeLessThanOrEqual(4);
      // An even spread over four threads takes 750 moves.
      expect(world.pool.status.moves).toBeLessThan(1_250);
    },
  );

  it('are refused at once while too many volumes wait', async () => {
    const volumes = new SimulatedPool({ maxWaitingVolumes: 50 }).volumes(51);
    const admitted = Promise.all(volumes.slice(1).map((volume) => volume.run(SHORT)));
    await expect(volumes[0]?.run(SHORT)).rejects.toMatchObject({ code: 'OVERLOADED' });
    await finish(admitted);
    await onAll(volumes.slice(0, 1), SHORT);
  });
});

describe('transactions', () => {
  it('have their own threads if all open volumes could', async () => {
    const world = new SimulatedPool({ maxSqlThreads: 20 });
    await onAll(world.volumes(20), BEGIN);
    expect(world.pool.status).toMatchObject({ sharedTurns: 0, writers: 20 });
  });

  it('of a migration have their own threads among many others', async () => {
    const world = new SimulatedPool();
    const [early, late] = [world.volumes(2), world.volumes(2)];
    for (const migrated of [early, late]) {
      await onAll(migrated, { ...BEGIN, isExclusive: true });
      await onAll(world.volumes(100), BEGIN);
    }
    await onAll([...early, ...late], SHORT);
    expect(mostCompany([...early, ...late])).toBe(0);
  });

  it('have their own threads while they are few, or the others are old', async () => {
    const world = new SimulatedPool();
    world.volumes(100);
    for (let round = 0; round < 2; round += 1) {
      await onAll(world.volumes(OWN_THREADS), BEGIN);
      await vi.advanceTimersByTimeAsync(32_000);
    }
    expect(world.pool.status.sharedTurns).toBe(0);
  });

  it.each([6, 64])(
    'begin on 200 cold volumes with at most %i threads, and leave one to others',
    async (maxSqlThreads) => {
      const world = new SimulatedPool({ maxSqlThreads });
      const [volumes, others] = [world.volumes(200), world.volumes(5)];
      await onAll(others, SHORT);
      expect(await onAll(volumes, BEGIN)).toBeLessThan(2_000);
      expect(await onAll(others, SHORT)).toBeLessThan(50);
      expect(world.models.size).toBeLessThanOrEqual(6);
      expect(mostCompany(others)).toBe(0);
      expect(mostCompany(volumes)).toBeLessThan(70);
    },
  );

  it.each([16, 200])('of %i clients on 200 volumes rarely move', async (clients) => {
    const world = new SimulatedPool();
    await load(world.volumes(200), clients, 1_500, async (volume) => {
      await volume.run(BEGIN);
      await pause(5);
      await volume.run(SHORT);
    });
    expect(world.models.size).toBeLessThanOrEqual(6);
    expect(world.pool.status.moves).toBeLessThan(300);
  });

  it.each([6, 64])('that no text announces are not refused with %i threads', async (maxSqlThreads) => {
    const world = new SimulatedPool({ maxSqlThreads });
    expect(await onAll(world.volumes(200), { ms: 1, keeps: 'unexpectedly' })).toBeLessThan(5_000);
    expect(await onAll(world.volumes(1), SHORT)).toBeLessThan(300);
  });

  it('are refused rather than shared if each volume is to have its own thread', async () => {
    const world = new SimulatedPool({ maxSqlThreads: 10, threadPerVolume: true });
    await expect(onAll(world.volumes(11), BEGIN)).rejects.toMatchObject({ code: 'OVERLOADED' });
    expect(world.pool.status).toMatchObject({ sharedTurns: 0, refusals: 1 });
  });
});

it.each([
  ['endless', ENDLESS, 0],
  ['unyielding', UNYIELDING, 0],
  ['endless', ENDLESS, 100],
] as const)(
  '%s neighbours in succession delay no volume by 300 ms (case %#)',
  async (_, batch, transactions) => {
    const world = new SimulatedPool();
    const [neighbours, others, open] = [world.volumes(12), world.volumes(5), world.volumes(transactions)];
    await onAll([...neighbours, ...others], SHORT);
    await onAll(open, BEGIN);
    for (const neighbour of neighbours) {
      await onAll([neighbour], SHORT);
      void neighbour.run(batch);
      expect(await onAll(others, SHORT)).toBeLessThan(300);
      expect(await onAll(open, BEGIN)).toBeLessThan(300);
    }
  },
);
