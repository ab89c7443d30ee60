/** Listens for other compute nodes on behalf of one that is embedded in an application and serves no clients. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { rest } from '../../src/adapters/guest.ts';
import { noteRequestBug } from '../../src/adapters/request-bugs.ts';
import type { LinkAcceptor } from '../peers/link-acceptor.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { PeerServer } from './peer-server.ts';
import { claimsToBePeer, PEER_PATH } from '../peers/peer-key.ts';
import { refuseSocket } from './transport/http-reply.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { transportRefusal } from './transport/require-tls.ts';
import { acceptTls } from '../../src/adapters/tls/accept.ts';

const LOOPBACK = '127.0.0.1';
const CONNECT_TIMEOUT_MS = 1_000;
/** This is the default of Node.js, which `requestTimeout: 0` would otherwise turn off too. */
const HEADERS_TIMEOUT_MS = 60_000;

type ServeAdmin = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

interface PeerListener {
  readonly url: string;
  /** Starts accepting links and, with `serveAdmin`, forwarded administration requests. */
  open(linkAcceptor: LinkAcceptor, serveAdmin?: ServeAdmin): void;
  close(): void;
}

/**
 * Listens on the local address that leads to `towards`, a storage node's HOST:PORT. A remote node that can
 * reach that storage node is assumed to reach this address too.
 */
export async function listenForPeers(towards: string, tls: Tls | null): Promise<PeerListener> {
  const host = await ownAddressTowards(towards);
  const peers = new PeerServer();
  let linkAcceptor: LinkAcceptor | null = null;
  let serveAdmin: ServeAdmin | undefined;
  // A forwarded import may take longer than Node.js allows a request by default.
  const server = createServer(
    { requestTimeout: 0, headersTimeout: HEADERS_TIMEOUT_MS },
    (request, response) => {
      // Another node's kept-alive connection must not keep the program running.
      rest(request.socket);
      response.on('error', () => response.destroy());
      const isAdmin = request.url?.startsWith('/-/') === true && claimsToBePeer(request.headers);
      if (serveAdmin === undefined || !isAdmin || transportRefusal(request, tls) !== null)
        response.writeHead(404).end();
      else serveAdmin(request, response).catch(() => response.destroy());
    },
  );
  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => undefined);
    const refusal = transportRefusal(request, tls);
    if (refusal !== null) refuseSocket(socket, refusal);
    else if (linkAcceptor !== null && request.url === PEER_PATH) {
      const { logger } = linkAcceptor;
      peers.accept(linkAcceptor, request, socket as Socket, head).catch((error: unknown) => {
        noteRequestBug(logger, error, 'a link from another compute node');
        socket.destroy();
      });
    } else refuseSocket(socket, new TidemarkError('UNAVAILABLE', 'this process does not serve clients'));
  });
  const acceptor = tls === null ? null : acceptTls(server, tls, 'http/1.1');
  await once(server.listen(0, host), 'listening');

  server.unref();
  const { port } = server.address() as AddressInfo;
  return {
    url: `${tls?.scheme ?? 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`,
    open: (opened, admin) => {
      linkAcceptor = opened;
      serveAdmin = admin;
    },
    close: () => {
      server.close();
      acceptor?.close();
      server.closeAllConnections();
    },
  };
}

function ownAddressTowards(address: string): Promise<string> {
  const at = address.lastIndexOf(':');
  const host = address.slice(0, at).replace(/^\[|\]$/g, '');
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(address.slice(at + 1)), timeout: CONNECT_TIMEOUT_MS });
    const end = (own: string): void => {
      socket.destroy();
      resolve(own);
    };
    socket.once('connect', () => end(socket.localAddress ?? LOOPBACK));
    socket.once('error', () => end(LOOPBACK));
    socket.once('timeout', () => end(LOOPBACK));
  });
}
