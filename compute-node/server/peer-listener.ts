/** Listens for links to a compute node that is embedded in an application and serves no network clients. */
import { createServer } from 'node:http';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { noteRequestBug } from '../../src/adapters/request-bugs.ts';
import type { PeerDoor } from '../peers/door.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { PeerServer } from './peer-server.ts';
import { PEER_PATH } from '../peers/peer-key.ts';
import { refuseSocket } from './ws-server.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { transportRefusal } from './require-tls.ts';
import { acceptTls } from '../../src/adapters/tls/accept.ts';

const LOOPBACK = '127.0.0.1';
const CONNECT_TIMEOUT_MS = 1_000;

export interface PeerListener {
  readonly url: string;
  /** Starts accepting links. */
  open(door: PeerDoor): void;
  close(): void;
}

/**
 * Listens on the local address that leads to `towards`, a storage node's HOST:PORT. A remote node that can
 * reach that storage node is assumed to reach this address too.
 */
export async function listenForPeers(towards: string, tls: Tls | null): Promise<PeerListener> {
  const host = await ownAddressTowards(towards);
  const peers = new PeerServer();
  let door: PeerDoor | null = null;
  const server = createServer((_request, response) => response.writeHead(404).end());
  server.on('upgrade', (request, socket, head) => {
    socket.on('error', () => undefined);
    const refusal = transportRefusal(request, tls);
    if (refusal !== null) refuseSocket(socket, refusal);
    else if (door !== null && request.url === PEER_PATH) {
      const { logger } = door;
      peers.accept(door, request, socket as Socket, head).catch((error: unknown) => {
        noteRequestBug(logger, error, 'a link from another compute node');
        socket.destroy();
      });
    } else refuseSocket(socket, new TidemarkError('UNAVAILABLE', 'this program serves no clients'));
  });
  const acceptor = tls === null ? null : acceptTls(server, tls, 'http/1.1');
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, host, resolve);
  });
  server.unref();
  const { port } = server.address() as AddressInfo;
  return {
    url: `${tls?.scheme ?? 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`,
    open: (opened) => {
      door = opened;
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
