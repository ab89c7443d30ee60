/** The sweep drops Tidemark's own copies of a dropped volume. The storage nodes are real cores. */
import { beforeEach, expect, it } from 'vitest';
import type { StoredPurpose } from '../../../../src/register/purpose.ts';
import { HOUR_MS, SkippingCluster, type SkippingNode } from '../../../support/compute/skipping-cluster.ts';

let cluster: SkippingCluster;
let node: SkippingNode;

const clone = (source: string, name: string, purpose: StoredPurpose) =>
  cluster.finish(
    node.timelines.clone({ name: source, pointInTime: null }, name, { purpose, expiresInMs: HOUR_MS }),
  );
const drop = (name: string) => cluster.finish(node.timelines.drop(name, { force: true }));

async function namesAfterSweep(): Promise<string[]> {
  await cluster.finish(node.timelines.sweep());
  return (await cluster.finish(node.context.directory.listing.names.list())).map(({ name }) => name);
}

beforeEach(async () => {
  cluster = new SkippingCluster();
  node = await cluster.startNode('http://one');
  await cluster.finish(node.catalog.ensure('acme'));
});

it('drops the copies of every purpose and their copies, although the name is in use again', async () => {
  for (const purpose of ['rehearsal', 'replay', 'scratch'] as const) await clone('acme', purpose, purpose);
  await clone('scratch', 'deeper', 'scratch');
  expect(await namesAfterSweep()).toHaveLength(5);
  await drop('acme');
  await cluster.finish(node.catalog.ensure('acme'));
  expect(await namesAfterSweep()).toEqual(['acme']);
});

it("keeps a user's clones, their copies, and the copies that a user has taken over", async () => {
  await clone('acme', 'acme-rehearsal-0123abcd', 'user');
  await clone('acme-rehearsal-0123abcd', 'of-clone', 'scratch');
  await clone('acme', 'adopted', 'scratch');
  await cluster.finish(node.timelines.changeExpiry('adopted', null));
  await drop('acme');
  expect(await namesAfterSweep()).toEqual(['acme-rehearsal-0123abcd', 'adopted', 'of-clone']);
});
