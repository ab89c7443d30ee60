import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import { parseTarget, type Target } from '../../../../client/remote/target.ts';
import { nodesToJoin } from '../../../../cli/process/join.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const node = (nodeId: string, bootstrap: boolean) => ({
  nodeId,
  az: nodeId.slice(0, 3),
  address: `${nodeId}:7100`,
  bootstrap,
});
const KNOWN = [node('az1-c', false), node('az1-a', true), node('az1-b', true)];

const server = createServer((request, response) => {
  response.statusCode = request.headers.authorization === 'Bearer secret' ? 200 : 401;
  response.end(JSON.stringify(response.statusCode === 200 ? { nodes: KNOWN } : { error: {} }));
});
afterEach(() => void server.close());

async function cluster(token: string): Promise<Target> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return parseTarget(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, token);
}

const self = (nodeId: string, address = `${nodeId}:7100`) => ({
  nodeId: nodeId as NodeId,
  az: nodeId.slice(0, 3),
  address,
});

it('lists the nodes with the cluster’s registers first, and the new node last', async () => {
  const nodes = await nodesToJoin(await cluster('secret'), self('az2-x'));
  expect(nodes.map(({ nodeId }) => nodeId)).toEqual(['az1-a', 'az1-b', 'az1-c', 'az2-x']);
  expect(nodes.at(-1)).toEqual(self('az2-x'));
});

it('recognizes a node that joined before, and refuses its name to another node', async () => {
  const target = await cluster('secret');
  expect(await nodesToJoin(target, self('az1-c'))).toHaveLength(3);
  await expect(nodesToJoin(target, self('az1-c', 'elsewhere:7100'))).rejects.toThrow(
    'the cluster has az1-c registered in az1 at az1-c:7100, not in az1 at elsewhere:7100',
  );
});

it('reports that the cluster rejected the node', async () => {
  await expect(nodesToJoin(await cluster('wrong'), self('az2-x'))).rejects.toThrow();
});
