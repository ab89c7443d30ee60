/** The disks keep compute nodes' URLs in the list of compute nodes, and in the listings of embedded replicas. */
import { expect, it, vi } from 'vitest';
import { SkippingCluster, type SkippingNode } from '../../../support/compute/skipping-cluster.ts';

const URL = 'http://production';

function restartStorage({ storage }: SkippingCluster, nodes = storage.nodeIds): void {
  for (const node of nodes) storage.restart(node);
}

async function urlsAt(cluster: SkippingCluster, { computeNodes }: SkippingNode): Promise<string[]> {
  return (await cluster.finish(computeNodes.others(0))).map(({ url }) => url);
}

async function ownerAt(
  cluster: SkippingCluster,
  { features: { embeddedReplicas: replicaSource } }: SkippingNode,
): Promise<string | undefined> {
  return (await cluster.finish(replicaSource.clients.find('main', 'client'))).listing?.owner?.url;
}

async function running(): Promise<SkippingCluster> {
  const cluster = new SkippingCluster();
  const node = await cluster.startNode(URL);
  await node.write('main', 1);
  const owner = { incarnation: node.features.global.context.incarnation, url: URL };
  const listing = {
    id: 'id',
    owner,
    subject: 'subject',
    mayWrite: true,
    isInTransaction: true,
    hasState: false,
  };
  await cluster.finish(node.features.embeddedReplicas.clients.replace('main', 'client', null, listing));
  await cluster.pass(2_000, 1_000);
  return cluster;
}

it("gives a copy's compute nodes each other's URLs, but not the original's", async () => {
  const { storage } = await running();
  const copy = new SkippingCluster(storage.images(), 2);
  copy.storage.nowMs = storage.nowMs + 1_000;
  restartStorage(copy);
  const first = await copy.startNode('http://first');
  const dialled = vi.spyOn(first.peers, 'to');
  await first.write('main', 2);
  await expect(copy.finish(first.failovers.move('main', null))).rejects.toMatchObject({
    code: 'UNAVAILABLE',
  });
  const second = await copy.startNode('http://second');
  await copy.pass(1_000, 1_000);
  expect(await urlsAt(copy, second)).toEqual(['', 'http://first']);
  expect(await ownerAt(copy, second)).toBe('');
  await copy.finish(first.leave());
  expect(new Set(dialled.mock.calls.map(([{ url }]) => url))).not.toContain(URL);
});

it('lists a running node at once while one storage node has run since its last renewal', async () => {
  const cluster = await running();
  restartStorage(cluster, cluster.storage.nodeIds.slice(0, -1));
  expect(await urlsAt(cluster, await cluster.startNode('http://new'))).toEqual([URL]);
});

it('lists a node that has outlived all storage nodes after its next renewal, or its first report', async () => {
  const cluster = await running();
  const reporting = await cluster.startNode('http://reporting');
  await cluster.pass(1_000, 1_000);
  restartStorage(cluster);
  const node = await cluster.startNode('http://new');
  expect(await urlsAt(cluster, node)).toEqual(['', '']);
  reporting.partitions.start();
  await cluster.pass(1_000, 1_000);
  node.partitions.start();
  await cluster.pass(1_000, 1_000);
  expect(await urlsAt(cluster, node)).toEqual(['', 'http://reporting']);
  await cluster.pass(70_000, 10_000);
  expect(await urlsAt(cluster, node)).toContain(URL);
  expect(await ownerAt(cluster, node)).toBe(URL);
});
