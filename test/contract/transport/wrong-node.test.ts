/** An address that leads to another storage node, as after two containers have exchanged their IP addresses. */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { expect, it, onTestFinished, vi } from 'vitest';
import { GrpcStorageNodeClient } from '../../../src/adapters/grpc/client.ts';
import { type OutgoingReply, StorageNodeServer } from '../../../src/adapters/grpc/server.ts';
import { ProcessLevel, storageNodeName, toolName } from '../../../src/level/process-level.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { until } from '../../support/until.ts';

/** Starts a node that lists its own id as the only register. */
async function startNode(nodeId: string, named = {}): Promise<number> {
  const server = await StorageNodeServer.listen(
    '127.0.0.1:0',
    {
      onRequest: (id, { method }) =>
        server.reply(id, { method, body: { keys: [nodeId], refusal: null } } as OutgoingReply),
      onAbandoned: () => {},
    },
    new ProcessLevel({ who: storageNodeName(nodeId), ...named }),
  );
  onTestFinished(() => server.close());
  return Number(server.address.split(':')[1]);
}

/** Returns a client of az1-a whose connections lead to az1-b. `correct` changes only later connections. */
async function misdirectedClient() {
  const [right, wrong] = await Promise.all([startNode('az1-a'), startNode('az1-b')]);
  const route = { port: wrong, connections: 0 };
  const proxy = createServer((outer) => {
    route.connections += 1;
    const inner = connect(route.port, '127.0.0.1');
    outer.on('error', () => inner.destroy());
    inner.on('error', () => outer.destroy());
    outer.pipe(inner).pipe(outer);
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
  const client = new GrpcStorageNodeClient({ nodeId: 'az1-a' as NodeId, address });
  onTestFinished(() => {
    client.close();
    proxy.close();
  });
  return { client, route, correct: () => Object.assign(route, { port: right }) };
}

it("never returns the other node's reply to a call, and connects again", async () => {
  const { client, correct } = await misdirectedClient();
  const list = () => client.call('registerList', { clusterId: '', prefix: '' }, { timeoutMs: 60_000 });
  await expect(list()).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringMatching(/^storage node az1-a: its address .* leads to storage node az1-b$/),
  });
  correct();
  expect((await list()).keys).toEqual(['az1-a']);
});

it('keeps a stream down until it reaches the right node', async () => {
  const { client, route, correct } = await misdirectedClient();
  const onUp = vi.fn();
  client.openStream('append', { onUp, onReply: () => {}, onDown: () => {}, onDrain: () => {} });
  await until(() => route.connections >= 3 || onUp.mock.calls.length > 0);
  expect(onUp).not.toHaveBeenCalled();
  correct();
  await until(() => onUp.mock.calls.length > 0);
});

async function namedClient(clusterName: string, nodeName: string, who = 'compute node c') {
  const warnings = { node: [] as string[], caller: [] as string[] };
  const port = await startNode('az1-a', {
    clusterName: nodeName,
    warn: (text: string) => warnings.node.push(text),
  });
  const level = new ProcessLevel({
    who,
    clusterName,
    warn: (text) => warnings.caller.push(text),
  });
  const client = new GrpcStorageNodeClient(
    { nodeId: 'az1-a' as NodeId, address: `127.0.0.1:${port}` },
    level,
  );
  onTestFinished(() => client.close());
  const list = () => client.call('registerList', { clusterId: '', prefix: '' }, { timeoutMs: 60_000 });
  return { list, warnings };
}

it('refuses a node with another cluster name, and each side warns once', async () => {
  const { list, warnings } = await namedClient('stäging', 'production');
  for (let i = 0; i < 3; i++) await expect(list()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(warnings).toEqual({
    node: [expect.stringContaining('compute node c belongs to the cluster "stäging"')],
    caller: [expect.stringContaining('storage node az1-a belongs to the cluster "production"')],
  });
});

it.each([
  ['', 'a'],
  ['a', ''],
])('keeps the cluster names "%s" and "%s" apart, because no name is a name too', async (own, other) => {
  await expect((await namedClient(own, other)).list()).rejects.toThrow('has no cluster name');
});

it.each([
  ['a node with the same name', 'a', 'compute node c'],
  ['a tool', '', toolName(1)],
])('serves %s', async (_what, name, who) => {
  expect((await (await namedClient(name, 'a', who)).list()).keys).toEqual(['az1-a']);
});
