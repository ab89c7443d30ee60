/** Proxies a client's WebSocket to another compute node, from the handshake until it closes. */
import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { PROXY_HEADER } from '../../../src/access/proxy-protocol.ts';
import type { ClusterMember } from './member.ts';
import { NodeGone } from './proxy-request.ts';
import { normalizeTarget } from '../transport/request-target.ts';
import { CLIENT_ADDRESS, peerHeaders } from '../../peers/peer-key.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { CONNECT_TIMEOUT_MS, PeerAgents } from '../../../src/adapters/tls/agents.ts';
import { watchSocket } from '../../../src/adapters/network/lost-machines.ts';

/** Resolves once the two sockets are joined. Rejects with NodeGone, leaving `socket` untouched. */
export function proxySocket(
  to: Pick<ClusterMember, 'incarnation' | 'url'>,
  secret: string,
  tls: Tls | null,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<void> {
  const url = new URL(normalizeTarget(request.url ?? '/'), to.url);
  const headers: Record<string, string> = {
    ...peerHeaders(secret, to.incarnation),
    [CLIENT_ADDRESS]: request.socket.remoteAddress ?? '',
    connection: 'upgrade',
    upgrade: 'websocket',
  };
  for (const [name, value] of Object.entries(request.headers)) {
    if ((name.startsWith('sec-websocket-') || name === PROXY_HEADER) && typeof value === 'string')
      headers[name] = value;
  }
  return new Promise((resolve, reject) => {
    const requested = new PeerAgents(tls).request(url, { headers, timeout: CONNECT_TIMEOUT_MS });
    const fail = (cause: Error): void => {
      requested.destroy();
      reject(new NodeGone(to, false, cause));
    };
    requested.on('timeout', () => fail(new Error('it does not respond')));
    requested.on('error', fail);
    requested.on('response', ({ statusCode }) => fail(new Error(`status ${statusCode}`)));
    requested.on('upgrade', ({ rawHeaders }, behind, first) => {
      behind.setTimeout(0);
      watchSocket(behind, CONNECT_TIMEOUT_MS);
      const lines = rawHeaders.map((text, i) => (i % 2 === 0 ? `${text}: ` : `${text}\r\n`));
      socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('')}\r\n`);
      socket.write(first);
      behind.write(head);
      joined(socket, behind);
      resolve();
    });
    requested.end();
  });
}

/** Pipes each socket into the other, and destroys each when the other ends. */
function joined(one: Duplex, other: Duplex): void {
  for (const [from, into] of [
    [one, other],
    [other, one],
  ] as const) {
    from.pipe(into);
    from.on('error', () => into.destroy());
    from.on('close', () => into.destroy());
  }
}
