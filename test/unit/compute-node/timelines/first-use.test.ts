/** A volume's first run opens at its first use, and the times since its creation show that run's first state. */
import { expect, it } from 'vitest';
import type { PointInTime } from '../../../../src/timeline/point-in-time.ts';
import { read } from '../../../support/compute/lean-node.ts';
import { SkippingCluster, type SkippingNode } from '../../../support/compute/skipping-cluster.ts';

const MAIN = { name: 'main', pointInTime: null };
const MINUTE_MS = 60_000;

it.each<[string, (node: SkippingNode) => Promise<unknown>, number | undefined]>([
  ['a clone', (node) => node.timelines.clone(MAIN, 'new'), 7],
  [
    'a preview',
    (node) => node.features.previews.make(MAIN, 'new', { reset: true, requireAdmin: () => {} }),
    7,
  ],
  ['an empty volume', (node) => node.catalog.create('new'), undefined],
])('resolves the times before the first use of %s', async (_, create, byte) => {
  const cluster = new SkippingCluster();
  const node = await cluster.startNode('a');
  const now = (): PointInTime => ({ kind: 'time', micros: cluster.storage.nowMs * 1_000 });
  const resolve = (at: PointInTime) => cluster.finish(node.timelines.resolve('new', at));
  await node.write('main', 7);
  const before = now();
  await cluster.pass(MINUTE_MS, MINUTE_MS);
  await cluster.finish(create(node));
  await cluster.pass(MINUTE_MS, MINUTE_MS);
  const unused = now();
  await node.write('main', 9);
  await cluster.pass(2 * MINUTE_MS, MINUTE_MS);

  const { point } = await resolve(unused);
  await node.write('new', 8);
  expect((await resolve({ kind: 'ago', micros: 60_000_000 })).point).toEqual(point);
  await node.close('new');
  await expect(resolve(before)).rejects.toMatchObject({ code: 'BEFORE_CREATION' });
  await cluster.finish(node.timelines.backtrack('new', unused));
  expect(await cluster.finish(read(node, 'new'))).toBe(byte);
});
