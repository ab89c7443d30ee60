/**
 * A round-robin load balancer without affinity: each request goes to the next server, whatever its
 * connection.
 */
import { createServer, type IncomingMessage, request } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';

export interface Balancer {
  readonly url: string;
  /** The number of requests and WebSockets that each server got. */
  readonly counts: readonly number[];
  close(): Promise<void>;
}

/** Longer than a client pauses between two requests, even on a busy machine. */
const KEEP_ALIVE_MS = 120_000;

export async function startBalancer(servers: readonly string[]): Promise<Balancer> {
  const counts = servers.map(() => 0);
  let turn = 0;
  const next = (): URL => {
    const at = turn % servers.length;
    turn += 1;
    counts[at]! += 1;
    return new URL(servers[at]!);
  };
  const server = createServer({ keepAliveTimeout: KEEP_ALIVE_MS }, (requested, response) => {
    const { hostname, port } = next();
    const { method, url: path, headers } = requested;
    const passed = request({ hostname, port, method, path, headers, agent: false }, (reply) => {
      response.writeHead(reply.statusCode ?? 502, reply.headers);
      reply.pipe(response, { end: false });
      reply.on('end', () => {
        response.addTrailers(reply.trailers as Record<string, string>);
        response.end();
      });
      reply.on('error', () => response.destroy());
    });
    passed.on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end()));
    response.on('close', () => passed.destroy());
    requested.pipe(passed);
  });
  server.on('upgrade', (requested: IncomingMessage, socket: Socket, head: Buffer) => {
    const { hostname, port } = next();
    const behind = connect(Number(port), hostname, () => {
      const headers = requested.rawHeaders
        .map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`))
        .join('');
      behind.write(`${requested.method} ${requested.url} HTTP/1.1\r\n${headers}\r\n`);
      behind.write(head);
      behind.pipe(socket).pipe(behind);
    });
    for (const end of [socket, behind]) {
      end.on('error', () => undefined);
      end.on('close', () => {
        socket.destroy();
        behind.destroy();
      });
    }
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    counts,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
