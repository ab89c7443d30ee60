import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect, it } from 'vitest';
import { ANONYMOUS_CLIENT } from '../../../../compute-node/server/access/caller.ts';
import { RequestProxy } from '../../../../compute-node/server/peers/proxy-request.ts';

it('sends no request for a client that has already disconnected', async () => {
  const other = createServer(() => expect.unreachable('it was asked'));
  const entry = createServer();
  for (const server of [other, entry]) await once(server.listen(0, '127.0.0.1'), 'listening');
  const portOf = (server: typeof other): number => (server.address() as AddressInfo).port;
  const requestProxy = new RequestProxy(
    () => Promise.resolve({ incarnation: 'one', url: '', secret: 'secret' }),
    () => () => {},
  );
  const client = connect(portOf(entry), '127.0.0.1', () =>
    client.write('POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\n1'),
  );
  const [request, response] = await once(entry, 'request');
  client.destroy();
  await once(response, 'close');
  const to = { incarnation: 'two', url: `http://127.0.0.1:${portOf(other)}` };
  for (const body of [new Uint8Array(1), null]) {
    await requestProxy.pass({ to, client: { ...ANONYMOUS_CLIENT, from: null }, body, request, response });
  }
  // An exception thrown outside the call would have surfaced by now.
  await new Promise((resolve) => setTimeout(resolve, 50));
  requestProxy.close();
  for (const server of [other, entry]) await once(server.close(), 'close');
});

it('survives when the other node closes the connection during an upload', async () => {
  const other = createServer((request) => request.once('data', () => request.socket.destroy()));
  const entry = createServer();
  for (const server of [other, entry]) await once(server.listen(0, '127.0.0.1'), 'listening');
  const portOf = (server: typeof other): number => (server.address() as AddressInfo).port;
  const requestProxy = new RequestProxy(
    () => Promise.resolve({ incarnation: 'one', url: '', secret: 'secret' }),
    () => () => {},
  );
  const client = connect(portOf(entry), '127.0.0.1', () =>
    client.write('PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\n1'),
  );
  const [request, response] = await once(entry, 'request');
  const { socket } = request;
  const to = { incarnation: 'two', url: `http://127.0.0.1:${portOf(other)}` };
  await expect(
    requestProxy.pass({ to, client: { ...ANONYMOUS_CLIENT, from: null }, body: null, request, response }),
  ).rejects.toMatchObject({ name: 'NodeGone' });
  await expect.poll(() => socket.timeout, { timeout: 10_000 }).toBe(0);
  client.destroy();
  requestProxy.close();
  for (const server of [other, entry]) await once(server.close(), 'close');
});
