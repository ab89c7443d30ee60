import { expect, it } from 'vitest';
import { addNode } from '../../../../compute-node/cluster/io/cluster-nodes.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { WrongNodeError } from '../../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../../src/register/values.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

/** Returns the function that connects to the running nodes. */
function networkOf(running: readonly ClusterNode[]) {
  return ({ nodeId, address }: ClusterNode) => {
    const call = async () => {
      const found = running.find((node) => node.address === address);
      if (found === undefined) throw new Error('no response');
      if (found.nodeId !== nodeId) throw new WrongNodeError(nodeId, address, found.nodeId);
      return { ...found, clusterId: 'c', refusal: null };
    };
    return { call, close: () => {} } as never;
  };
}

it.each([2, 3])('records %i nodes that have exchanged their addresses', async (count) => {
  const value = { clusterId: 'c', nodes: TEST_NODES, draining: [] };
  const view = { value, change: async (change: (cluster: object) => object) => change(value) };
  const running = TEST_NODES.map((node, at) =>
    at < count ? { ...node, address: TEST_NODES[(at + 1) % count]!.address } : node,
  );
  const [first] = running as [ClusterNode];
  expect((await addNode(view as never, first, networkOf(running))).nodes).toEqual(running);
  await expect(addNode(view as never, first, networkOf([first]))).rejects.toThrow('is the address of');
});

it("adds no node that would change which six store the cluster's registers", async () => {
  const nodeIn = (az: string, id: string) => ({ nodeId: id as NodeId, az, address: `${id}:1` });
  const value = { clusterId: 'c', nodes: [nodeIn('az0', 'lone'), ...TEST_NODES], draining: [] };
  const view = { value, change: async (change: (cluster: object) => object) => change(value) };
  const add = (az: string) => {
    const node = nodeIn(az, 'new');
    return addNode(view as never, node, networkOf([node]));
  };
  await expect(add('az0')).rejects.toThrow('would change the six nodes');
  expect((await add('az1')).nodes).toHaveLength(8);
});
