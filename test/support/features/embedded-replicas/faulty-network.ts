/**
 * A TCP proxy that breaks a client's connection around one request. The server's side stays open, as it does
 * when a firewall resets only the client.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

const END_OF_CHUNKED_BODY = '\r\n0\r\n\r\n';

export interface FaultyNetwork {
  readonly url: string;
  /** Delivers the next request that matches, and drops its response. */
  dropResponse(request: RegExp): void;
  /** Holds back the next request that matches. The result delivers it, and waits for the response. */
  delayRequest(request: RegExp): () => Promise<void>;
  close(): Promise<void>;
}

/** Requests must have chunked bodies. With `isHttpProxy`, they get the header `Via`. */
export async function startFaultyNetwork(serverUrl: string, isHttpProxy = false): Promise<FaultyNetwork> {
  const { hostname, port } = new URL(serverUrl);
  const sockets = new Set<Socket>();
  let fault: { readonly pattern: RegExp; handle(deliver: () => Promise<void>, client: Socket): void } | null =
    null;

  const proxy = createServer((client) => {
    const server = connect(Number(port), hostname);
    for (const socket of [client, server]) sockets.add(socket.setNoDelay().on('error', () => undefined));
    server.pipe(client);
    let received = '';
    client.on('data', (chunk: Buffer) => {
      received += chunk.toString('latin1');
      if (!received.startsWith('GET') && !received.endsWith(END_OF_CHUNKED_BODY)) return;
      const request = isHttpProxy ? received.replace('\r\n', '\r\nvia: 1.1 proxy\r\n') : received;
      received = '';
      if (fault === null || !fault.pattern.test(request)) return void server.write(request, 'latin1');
      server.unpipe(client);
      fault.handle(async () => {
        server.write(request, 'latin1');
        await once(server.resume(), 'data');
      }, client);
      fault = null;
    });
  });
  await once(proxy.listen(0, '127.0.0.1'), 'listening');

  return {
    url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`,
    dropResponse(pattern) {
      fault = { pattern, handle: (deliver, client) => void deliver().then(() => client.destroy()) };
    },
    delayRequest(pattern) {
      const held = new Promise<() => Promise<void>>((resolve) => {
        fault = {
          pattern,
          handle(deliver, client) {
            client.destroy();
            resolve(deliver);
          },
        };
      });
      return async () => (await held)();
    },
    async close() {
      for (const socket of sockets) socket.destroy();
      await once(proxy.close(), 'close');
    },
  };
}
