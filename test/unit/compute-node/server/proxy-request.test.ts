import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { ANONYMOUS_CLIENT } from '../../../../compute-node/server/access/caller.ts';
import { RequestProxy } from '../../../../compute-node/server/peers/proxy-request.ts';

const portOf = (server: Server): number => (server.address() as AddressInfo).port;

/** Sends the start of a request to one node, which can then proxy it to another node that runs `handle`. */
async function receive(text: string, handle: RequestListener) {
  const other = createServer(handle);
  const entry = createServer();
  for (const server of [other, entry]) await once(server.listen(0, '127.0.0.1'), 'listening');
  const requestProxy = new RequestProxy(
    () => Promise.resolve({ incarnation: 'one', url: '', secret: 'secret' }),
    () => () => {},
  );
  const client = connect(portOf(entry), '127.0.0.1', () => client.write(text));
  onTestFinished(async () => {
    client.destroy();
    requestProxy.close();
    for (const server of [other, entry]) await once(server.close(), 'close');
  });
  const [request, response] = await once(entry, 'request');
  const to = { incarnation: 'two', url: `http://127.0.0.1:${portOf(other)}` };
  const pass = (body: Uint8Array | null): Promise<void> =>
    requestProxy.pass({ to, client: { ...ANONYMOUS_CLIENT, from: null }, body, request, response });
  return { client, socket: request.socket, response, pass };
}

it('sends no request for a client that has already disconnected', async () => {
  const { client, response, pass } = await receive(
    'POST / HTTP/1.1\r\nhost: x\r\ncontent-length: 1\r\n\r\n1',
    () => expect.unreachable('the request was proxied'),
  );
  client.destroy();
  await once(response, 'close');
  for (const body of [new Uint8Array(1), null]) await pass(body);
  // An exception thrown outside the call would have surfaced by now.
  await new Promise((resolve) => setTimeout(resolve, 50));
});

it('survives when the other node closes the connection during an upload', async () => {
  const { socket, pass } = await receive(
    'PUT / HTTP/1.1\r\nhost: x\r\ncontent-length: 100\r\n\r\n1',
    (request) => request.once('data', () => request.socket.destroy()),
  );
  await expect(pass(null)).rejects.toMatchObject({ name: 'NodeGone' });
  await expect.poll(() => socket.timeout).toBe(0);
});
