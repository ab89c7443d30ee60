import { expect, it } from 'vitest';
import { addNode } from '../../../../compute-node/cluster/io/cluster-nodes.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { TEST_NODES } from '../../../support/storage/storage-cluster.ts';

it("adds no node that would change which six store the cluster's registers", async () => {
  const nodeIn = (az: string, id: string) => ({ nodeId: id as NodeId, az, address: `${id}:1` });
  const value = { clusterId: 'c', nodes: [nodeIn('az0', 'lone'), ...TEST_NODES], draining: [] };
  const view = { value, change: async (change: (cluster: object) => object) => change(value) };
  const add = (az: string) => {
    const node = nodeIn(az, 'new');
    return addNode(view as never, node, {
      call: async () => ({ ...node, clusterId: 'c', refusal: null }),
    } as never);
  };
  await expect(add('az0')).rejects.toThrow('would change the six nodes');
  expect((await add('az1')).nodes).toHaveLength(8);
});
