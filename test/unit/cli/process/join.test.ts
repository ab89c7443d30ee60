import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import { parseTarget, type Target } from '../../../../client/remote/target.ts';
import { nodesToJoin, readJoinedNodes, saveJoinedNodes } from '../../../../cli/process/join.ts';
import { silentLogger } from '../../../../src/adapters/logger.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';

const node = (nodeId: string, bootstrap: boolean) => ({
  nodeId,
  az: nodeId.slice(0, 3),
  address: `${nodeId}:7100`,
  bootstrap,
});
const KNOWN = [
  node('az1-c', false),
  node('az1-a', true),
  { ...node('az1-b', true), usedAddress: 'copy:7100' },
  { ...node('az1-gone', false), lost: true, vacated: true },
];

const server = createServer((request, response) => {
  if (request.headers.authorization === 'Bearer no quorum') {
    response.statusCode = 503;
    return void response.end(JSON.stringify({ code: 'NO_QUORUM', message: 'three of six' }));
  }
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

it('lists the metadata nodes first and the new node last, and omits a node that is gone', async () => {
  const nodes = await nodesToJoin(await cluster('secret'), self('az2-x'), [self('az3-old')], silentLogger);
  expect(nodes.map(({ nodeId }) => nodeId)).toEqual(['az1-a', 'az1-b', 'az1-c', 'az2-x']);
  expect(nodes.at(-1)).toEqual(self('az2-x'));
});

it('recognizes a node that joined before, and refuses its name to another node', async () => {
  const target = await cluster('secret');
  expect(await nodesToJoin(target, self('az1-c'), null, silentLogger)).toHaveLength(3);
  await expect(
    nodesToJoin(target, self('az1-c', 'elsewhere:7100'), [self('az1-c')], silentLogger),
  ).rejects.toThrow('the cluster has az1-c registered in az1 at az1-c:7100, not in az1 at elsewhere:7100');
});

it('reports that the cluster rejected the node', async () => {
  await expect(nodesToJoin(await cluster('wrong'), self('az2-x'), null, silentLogger)).rejects.toThrow();
});

it('uses the saved list if the compute node provides none', async () => {
  const saved = [self('az2-x', 'saved:7100'), self('az1-a')];
  const nodes = await nodesToJoin(await cluster('wrong'), self('az2-x'), saved, silentLogger);
  expect(nodes).toEqual([self('az1-a'), self('az2-x')]);
});

it('prefers the address that the compute node uses to the recorded one', async () => {
  const nodes = await nodesToJoin(await cluster('secret'), self('az2-x'), null, silentLogger);
  expect(nodes).toContainEqual(self('az1-b', 'copy:7100'));
});

it('names --nodes if it has no saved list and the cluster has no quorum', async () => {
  const joining = nodesToJoin(await cluster('no quorum'), self('az1-c'), null, silentLogger);
  await expect(joining).rejects.toMatchObject({
    code: 'NO_QUORUM',
    nextStep: expect.stringContaining('--nodes'),
  });
});

it('reads the list that it saved, and ignores a damaged one', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'tidemark-join-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  expect(await readJoinedNodes(directory)).toBeNull();
  for (const nodes of [[self('az1-a')], [self('az1-a'), self('az2-x')]]) {
    await saveJoinedNodes(directory, nodes, silentLogger);
    expect(await readJoinedNodes(directory)).toEqual(nodes);
  }
  await writeFile(join(directory, 'joined-nodes.txt'), 'az1-a=az');
  expect(await readJoinedNodes(directory)).toBeNull();
});
