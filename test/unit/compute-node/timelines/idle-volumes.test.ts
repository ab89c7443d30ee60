/** Idle volumes cause no calls, and their history and expired clones still go. */
import { expect, it, vi } from 'vitest';
import { PageEraser } from '../../../../compute-node/timelines/forget/page-eraser.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { HOUR_MS, SkippingCluster } from '../../../support/compute/skipping-cluster.ts';

const DOWN = 'az2-a' as NodeId;

async function written(count: number) {
  const cluster = new SkippingCluster();
  const node = await cluster.startNode('a');
  await cluster.pass(60_000, 10_000);
  for (let index = 0; index < count; index += 1) {
    await node.write(`t${index}`, 1);
    await node.close(`t${index}`);
  }
  // Storing the sizes is a part of the writes.
  await cluster.finish(node.features.tenants.usage.flush(null));
  const { clusterId } = node.context.directory.cluster;
  const segments = () =>
    cluster.storage.nodeIds.flatMap((id) => cluster.storage.ask(id, 'status', { clusterId }).segments);
  const uncollected = (): number => segments().filter(({ floor, vdl }) => floor < vdl).length;
  return { cluster, node, uncollected };
}

async function callsWhileIdle(count: number): Promise<number[]> {
  const { cluster, node, uncollected } = await written(count);
  const counts: number[] = [];
  const measure = async (): Promise<void> => {
    cluster.calls.length = 0;
    await cluster.pass(3 * HOUR_MS, HOUR_MS / 2);
    counts.push(cluster.calls.length);
  };
  await measure();
  node.kill();
  const second = await cluster.startNode('a');
  await measure();
  cluster.unreachable.add(DOWN);
  await measure();
  await cluster.pass(14 * HOUR_MS, HOUR_MS);
  expect(uncollected()).toBe(6 * count);
  await cluster.pass(7 * HOUR_MS, HOUR_MS);
  expect(uncollected()).toBe(count);
  await measure();
  second.kill();
  await cluster.startNode('a');
  await measure();
  cluster.unreachable.clear();
  await cluster.pass(180_000, 30_000);
  expect(uncollected()).toBe(0);
  return counts;
}

it('makes the same calls for few and many volumes: new, after a restart, and without a storage node', async () => {
  expect(await callsWhileIdle(12)).toEqual(await callsWhileIdle(2));
});

it('neither visits idle open volumes nor makes calls for them', async () => {
  const costs = async (count: number): Promise<number[]> => {
    const { cluster, node, uncollected } = await written(0);
    new PageEraser(node.context, node.timelines.scheduler);
    const walks = vi.spyOn(node.volumes, 'opened');
    const calls: number[] = [];
    // On the second day, the volumes have been open for longer than their window.
    for (const day of [1, 2]) {
      for (let index = 0; index < count; index += 1) await node.write(`t${index}`, day);
      await cluster.pass(2 * HOUR_MS, HOUR_MS);
      cluster.calls.length = 0;
      await cluster.pass(3 * HOUR_MS, HOUR_MS);
      calls.push(cluster.calls.length);
      await cluster.pass(24 * HOUR_MS, HOUR_MS);
      expect(uncollected()).toBe(0);
    }
    expect(walks).not.toHaveBeenCalled();
    return calls;
  };
  expect(await costs(8)).toEqual(await costs(2));
});

it('expires what was written long after the volume was opened', async () => {
  const { cluster, node, uncollected } = await written(0);
  await node.write('main', 1);
  await cluster.pass(30 * HOUR_MS, HOUR_MS);
  expect(uncollected()).toBe(0);
  await node.write('main', 2);
  await node.close('main');
  await cluster.pass(23 * HOUR_MS, HOUR_MS);
  expect(uncollected()).toBe(6);
  await cluster.pass(4 * HOUR_MS, HOUR_MS);
  expect(uncollected()).toBe(0);
});

it('tries only a few overdue clones in each sweep, and drops one as soon as nothing keeps it', async () => {
  const { cluster, node } = await written(1);
  const { timelines } = node;
  for (let index = 0; index < 20; index += 1) {
    await cluster.finish(
      timelines.clone({ name: 't0', pointInTime: null }, `c${index}`, { expiresInMs: 60_000 }),
    );
    await cluster.finish(timelines.createSnapshot(`c${index}`, 'kept', null));
  }
  await cluster.pass(120_000, 30_000);
  cluster.calls.length = 0;
  await cluster.finish(timelines.sweep());
  expect(new Set(cluster.calls.filter((call) => /retention\/\w{16}$/.test(call))).size).toBe(16);
  await cluster.finish(timelines.dropSnapshot('c7', 'kept'));
  await cluster.finish(timelines.sweep());
  const tree = await cluster.finish(timelines.volumes());
  expect(tree.filter(({ parent, isOverdue }) => parent?.name === 't0' && isOverdue)).toHaveLength(19);
  expect(tree).toHaveLength(20);
});
