/** A time names the state that clients saw then, or is refused, even if all clocks of the cluster were wrong together. */
import { afterAll, afterEach, beforeAll, expect, it, vi } from 'vitest';
import { readFacts } from '../../compute-node/features/backup/upload/volume-facts.ts';
import type { ComputeNode } from '../../compute-node/node.ts';
import { nodeClock } from '../../src/adapters/clock.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { type PointInTime, parsePointInTime } from '../../src/timeline/point-in-time.ts';
import { InProcessCluster, sql } from '../support/processes/in-process-cluster.ts';

const HOUR_MS = 3_600_000;
const SKEW = { code: 'CLOCK_SKEW', message: expect.stringContaining('clock') };
const realNow = nodeClock.now;
let cluster: InProcessCluster;
let node: ComputeNode;

beforeAll(async () => {
  cluster = await InProcessCluster.start();
  node = await cluster.openCompute('c1');
});
afterEach(() => {
  vi.restoreAllMocks();
  return node.clock.measure();
});
afterAll(() => cluster?.destroy());

/** `passedMs` is the time that has really passed, which the monotonic clock also shows. */
function setClock(aheadMs: number, passedMs = 0): Promise<void> {
  vi.spyOn(nodeClock, 'now').mockImplementation(() => {
    const { monotonicMs, wallMicros } = realNow();
    return { monotonicMs: monotonicMs + passedMs, wallMicros: wallMicros + (aheadMs + passedMs) * 1_000 };
  });
  return node.clock.measure();
}

/** Returns the commit's LSN and stamp. */
async function commit(name: string): Promise<{ readonly lsn: number; readonly micros: number }> {
  await sql(node, name, 'INSERT INTO t VALUES (1)');
  const { log } = await node.volume(name);
  return { lsn: log.vdl, micros: log.past.lastCommitMicros };
}

async function created(name: string): ReturnType<typeof commit> {
  await node.createVolume(name);
  await sql(node, name, 'CREATE TABLE t (x)');
  return commit(name);
}

const time = (micros: number): PointInTime => ({ kind: 'time', micros });
const lsnAt = async (name: string, pointInTime: PointInTime) =>
  (await node.timelines.resolve(name, pointInTime)).point.lsn;
const aheadMs = async (name: string) => (await node.volume(name)).log.status().stampsAheadMs;

it('refuses recent times after one commit with the clock ahead, also when the clock has caught up', async () => {
  const name = 'ahead';
  const before = await created(name);
  await setClock(2 * HOUR_MS);
  await commit(name);
  await setClock(0);
  const after = await commit(name);
  const hidden = time(nodeClock.now().wallMicros);
  const { timelines } = node;
  for (const pointInTime of [parsePointInTime('-1s'), hidden]) {
    await expect(timelines.open(name, pointInTime)).rejects.toMatchObject(SKEW);
    await expect(timelines.clone({ name, pointInTime }, 'copy')).rejects.toMatchObject(SKEW);
    await expect(timelines.backtrack(name, pointInTime)).rejects.toMatchObject(SKEW);
    await expect(timelines.createSnapshot(name, 'then', pointInTime)).rejects.toMatchObject(SKEW);
  }
  expect(await aheadMs(name)).toBeGreaterThan(HOUR_MS);
  expect(await lsnAt(name, time(before.micros))).toBe(before.lsn);
  expect(await lsnAt(name, parsePointInTime(`lsn:${after.lsn}`))).toBe(after.lsn);
  await node.closeHere(name, new TidemarkError('DEPOSED', 'closed by the test'));
  await expect(lsnAt(name, hidden)).rejects.toMatchObject(SKEW);

  await setClock(3 * HOUR_MS);
  const other = await cluster.openCompute('c2');
  await expect(other.timelines.resolve(name, hidden)).rejects.toMatchObject(SKEW);
  await cluster.closeCompute(other);
  expect(await aheadMs(name)).toBeUndefined();
  expect(await lsnAt(name, parsePointInTime('-0s'))).toBeGreaterThanOrEqual(after.lsn);
  const { directory, close } = await cluster.openMortal(node, 20_000);
  const { named } = await timelines.resolve(name, null);
  expect((await readFacts(directory, named)).skewedSpans?.[0]?.afterMicros).toBe(before.micros);
  close();
});

it('refuses only the times of commits made with the clock behind, once it is set again', async () => {
  const name = 'behind';
  const before = await created(name);
  await setClock(-2 * HOUR_MS);
  await commit(name);
  await expect(lsnAt(name, parsePointInTime('-1s'))).rejects.toMatchObject(SKEW);
  expect(await aheadMs(name)).toBeGreaterThan(HOUR_MS);
  await setClock(60_000);
  await expect(lsnAt(name, time(before.micros + 1_000))).rejects.toMatchObject(SKEW);
  expect(await lsnAt(name, time(before.micros))).toBe(before.lsn);
  await setClock(120_000);
  const later = await commit(name);
  expect(await lsnAt(name, time(later.micros))).toBe(later.lsn);
});

it('records the period when a clock that was ahead from the opening is corrected and catches up', async () => {
  const name = 'opened-ahead';
  const before = await created(name);
  await node.closeHere(name, new TidemarkError('DEPOSED', 'closed by the test'));
  await setClock(600_000);
  await node.volume(name);
  await setClock(0);
  await commit(name);
  await expect(lsnAt(name, parsePointInTime('-1s'))).rejects.toMatchObject(SKEW);
  await setClock(0, 700_000);
  await expect(lsnAt(name, time(before.micros + 300_000_000))).rejects.toMatchObject(SKEW);
  expect(await lsnAt(name, time(before.micros))).toBe(before.lsn);
});
