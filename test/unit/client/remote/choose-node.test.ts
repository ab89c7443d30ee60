/** Tests how commands choose among several URLs. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { AdminClient } from '../../../../client/remote/admin.ts';
import { chooseNode } from '../../../../client/remote/choose-node.ts';
import { originsOf, parseTarget } from '../../../../client/remote/target.ts';

type Behaviour = 'ready' | 'not ready' | 'frozen' | 'dead' | 'dies at a request';

async function node(behaviour: Behaviour): Promise<{ readonly url: string; readonly requests: string[] }> {
  const requests: string[] = [];
  const stop = (): void => server.close().closeAllConnections();
  const server = createServer((request, response) => {
    const isProbe = request.url === '/readyz';
    if (!isProbe) requests.push(`${request.method} ${request.url}`);
    if (behaviour === 'frozen') return;
    if (behaviour === 'dies at a request' && !isProbe) return stop();
    response.writeHead(isProbe && behaviour === 'not ready' ? 503 : 200).end('{}');
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  if (behaviour === 'dead') stop();
  else onTestFinished(stop);
  return { url, requests };
}

const targetOf = (nodes: readonly { readonly url: string }[]) =>
  parseTarget(nodes.map(({ url }) => url).join(), null);

it.each<[Behaviour[], number]>([
  [['dead', 'frozen', 'not ready', 'ready'], 3],
  [['dead', 'not ready'], 1],
  [['frozen', 'not ready'], 1],
])('of %j, chooses the node at index %i', async (behaviours, index) => {
  const nodes = await Promise.all(behaviours.map(node));
  const chosen = await chooseNode(targetOf(nodes));
  expect(chosen.httpOrigin).toBe(nodes[index]?.url);
  expect(originsOf(chosen)).toEqual(nodes.map(({ url }) => url));
});

it('names every node if none responds', async () => {
  const [one, two] = await Promise.all([node('dead'), node('dead')]);
  await expect(chooseNode(targetOf([one, two]))).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringMatching(`${one.url}.*${two.url}`),
  });
});

it('does not repeat a request that may have run, and sends the next one elsewhere', async () => {
  const nodes = await Promise.all([node('dies at a request'), node('not ready')]);
  const admin = new AdminClient(targetOf(nodes));
  await expect(admin.raiseLevel()).rejects.toThrow('may or may not have been applied');
  await admin.level();
  expect(nodes.map(({ requests }) => requests)).toEqual([['POST /-/level'], ['GET /-/level']]);
});

it('splits a list at its commas, but not within a token', () => {
  expect(originsOf(parseTarget('a:1, https://b:2,', null))).toEqual(['http://a:1', 'https://b:2']);
  expect(parseTarget('http://a:1?authToken=x,y', null)).toMatchObject({ authToken: 'x,y' });
  expect(parseTarget('a:1/shop?authToken=x,y,http://b:2/shop', 'z').choices).toMatchObject([
    { authToken: 'x,y' },
    { authToken: 'z' },
  ]);
  expect(() => parseTarget('a:1,b:2/shop', null)).toThrow('different volumes');
});
