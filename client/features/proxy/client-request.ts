/** What the proxy makes of a client's request or WebSocket handshake before it chooses a compute node. */
import { randomUUID } from 'node:crypto';
import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import { ORIGIN_HEADER, PROXY_HEADER } from '../../../src/access/proxy-protocol.ts';
import { isLoopback } from '../../../src/adapters/tls/options.ts';
import { badRequest } from '../../../src/base/errors.ts';
import { normalizeTarget } from '../../../compute-node/server/transport/request-target.ts';

/** These concern one connection, or belong to the proxy or to compute nodes. */
const NOT_PASSED =
  /^(?:connection|keep-alive|transfer-encoding|upgrade|expect|http2-settings|proxy-.*|sec-websocket-.*|tidemark-(?:proxy|peer|client).*)$/;

const socketIds = new WeakMap<object, string>();

export interface Passed {
  readonly target: string;
  /** `Host` and `Origin` are the client's, so a node judges a web page as if that had reached it directly. */
  readonly headers: OutgoingHttpHeaders;
  /** Equal for the requests to one volume, as far as the proxy can tell. It only steers them. */
  readonly key: string;
}

/** Throws BAD_REQUEST for a request that has come from a proxy, as it would if a node had advertised this one's address. */
export function passedOf({ url = '/', headers: given, socket }: IncomingMessage): Passed {
  if (PROXY_HEADER in given)
    throw badRequest('this is a proxy, not a compute node', {
      nextStep: 'Give the proxy the URLs of compute nodes.',
    });
  const headers: OutgoingHttpHeaders = {};
  for (const name in given) if (!NOT_PASSED.test(name)) headers[name] = given[name];
  // An embedded replica sends no `Connection`. With one, another proxy hides its sockets, and the node must see that.
  if (given.connection !== undefined) delete headers.te;
  headers[PROXY_HEADER] = socketIds.getOrInsertComputed(socket, () => randomUUID());
  const [, name = '', port] = /^(.*):(\d+)$/.exec(given.host ?? '') ?? [];
  if (isLoopback(name) && Number(port) === socket.localPort) headers[ORIGIN_HEADER] = `http://${given.host}`;
  const target = normalizeTarget(url);
  const first = /^\/(?:-\/volumes\/)?([^/?]*)/.exec(target)?.[1];
  return { target, headers, key: `${given.host} ${given['x-namespace'] ?? ''} ${first}`.slice(0, 300) };
}
