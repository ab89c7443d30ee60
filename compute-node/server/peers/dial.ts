/** Opens links to other compute nodes, at the same address that their clients use. */
import type { IncomingMessage } from 'node:http';
import { SOCKET_TIMED_OUT } from '../../../src/adapters/network/lost-machines.ts';
import { json } from 'node:stream/consumers';
import { WebSocket } from 'ws';
import { rest } from '../../../src/adapters/guest.ts';
import type { Logger } from '../../../src/adapters/logger.ts';
import type { FromPrimary, Peer, PeerChannel, ToPrimary } from '../../peers/messages.ts';
import { type Dial, PeerUnreachable } from '../../peers/links.ts';
import { PEER_PATH, peerHeaders } from '../../peers/peer-key.ts';
import { probeBy } from './probe.ts';
import { MAX_PEER_MESSAGE_BYTES, SocketChannel } from './socket-channel.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { PeerAgents } from '../../../src/adapters/tls/agents.ts';
import { DEFAULT_DEADLINES, type Deadlines } from '../../../src/base/deadlines.ts';

const HANDSHAKE_TIMEOUT_MS = 1_000;
/** `ws` gives this error no code. */
const HANDSHAKE_TIMED_OUT = 'Opening handshake has timed out';
/** These errors mean that no process listens at the address any more. */
const NO_LISTENER_CODES = new Set(['ECONNREFUSED', 'ECONNRESET']);

export function dialBy(
  secret: () => Promise<string>,
  tls: Tls | null,
  logger: Logger,
  deadlines: Deadlines = DEFAULT_DEADLINES,
): Dial {
  const timeoutMs = HANDSHAKE_TIMEOUT_MS * deadlines.factor;
  const agents = new PeerAgents(tls, {}, timeoutMs);
  const dial: Dial = async (peer) =>
    connect(peer, agents, peerHeaders(await secret(), peer.computeId), timeoutMs, logger);
  return Object.assign(dial, { probe: probeBy(deadlines) });
}

function connect(
  peer: Peer,
  agents: PeerAgents,
  headers: Readonly<Record<string, string>>,
  timeoutMs: number,
  logger: Logger,
): Promise<PeerChannel<ToPrimary, FromPrimary>> {
  if (!URL.canParse(peer.url) || !/^https?:/.test(peer.url)) {
    return Promise.reject(new PeerUnreachable(peer, false, new Error('it does not accept connections')));
  }
  const url = new URL(PEER_PATH, peer.url);
  url.protocol = url.protocol === 'https:' ? 'wss:' : 'ws:';
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(url, {
      headers,
      agent: agents.for(url),
      handshakeTimeout: timeoutMs,
      maxPayload: MAX_PEER_MESSAGE_BYTES,
      perMessageDeflate: false,
    });
    const channel = new SocketChannel<ToPrimary, FromPrimary>(socket, logger);
    socket.once('upgrade', (response) => {
      channel.transport = response.socket;
      rest(response.socket);
    });
    socket.once('open', () => resolve(channel));
    socket.once('error', (error: NodeJS.ErrnoException) => {
      const isSilent = error.code === SOCKET_TIMED_OUT || error.message === HANDSHAKE_TIMED_OUT;
      reject(new PeerUnreachable(peer, NO_LISTENER_CODES.has(error.code ?? ''), error, isSilent));
    });
    // Any status but 503 means that another incarnation, or an unrelated server, has the address now.
    socket.once('unexpected-response', async (request, response) => {
      const hasEnded = response.statusCode !== 503;
      const why = hasEnded ? null : await reasonIn(response);
      request.destroy();
      reject(new PeerUnreachable(peer, hasEnded, new Error(why ?? `status ${response.statusCode}`)));
    });
  });
}

async function reasonIn(refusal: IncomingMessage): Promise<string | null> {
  const body = (await json(refusal).catch(() => null)) as { readonly message?: unknown } | null;
  return typeof body?.message === 'string' ? body.message : null;
}
