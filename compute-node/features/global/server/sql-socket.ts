/**
 * Accepts the WebSocket over which a secondary region forwards SQL, or proxies it to the volume's primary. The
 * socket ends when its token expires or the token's key is removed.
 */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { WebSocketServer } from 'ws';
import { ROUTES } from '../../../../src/access/needs.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { ServerPlugin, SocketUpgrade } from '../../../server/server-plugin.ts';
import type { GlobalDatabases } from '../global-databases.ts';
import type { FromPrimary, ToPrimary } from '../../../peers/messages.ts';
import { checkPeer, claimsToBePeer } from '../../../peers/peer-key.ts';
import { requireVolume } from '../../../server/access/require.ts';
import type { ServerContext } from '../../../server/http/server-context.ts';
import { NodeGone } from '../../../server/peers/proxy-request.ts';
import { proxySocket } from '../../../server/peers/proxy-socket.ts';
import { MAX_PEER_MESSAGE_BYTES, SocketChannel } from '../../../server/peers/socket-channel.ts';
import { queryOf } from '../../../server/transport/request-target.ts';

const SQL_PATH = /^\/-\/global\/([a-z0-9-]+)\/sql(?:\?|$)/;
const EXPIRY_CHECK_MS = 1_000;

const server = new WebSocketServer({
  noServer: true,
  perMessageDeflate: false,
  maxPayload: MAX_PEER_MESSAGE_BYTES,
  clientTracking: false,
});

export function regionSqlPlugin(globalDatabases: () => GlobalDatabases): ServerPlugin {
  return {
    upgrade(context, upgrade) {
      const name = SQL_PATH.exec(upgrade.request.url ?? '/')?.[1];
      return name === undefined
        ? null
        : acceptRegionSql(context, globalDatabases, name, upgrade).then(() => name);
    },
  };
}

/** Rejects if the socket must be refused. */
async function acceptRegionSql(
  context: ServerContext,
  globalDatabases: () => GlobalDatabases,
  name: string,
  { request, socket, head }: SocketUpgrade,
): Promise<void> {
  const { secret, incarnation } = await context.member();
  const isProxied = claimsToBePeer(request.headers);
  if (isProxied) checkPeer(request.headers, secret, incarnation);
  else await authorize(context, name, request, socket);
  const databases = globalDatabases();
  const query = queryOf(request.url ?? '');
  const linkId = query.get('pair') ?? '';
  const primary = await databases.findSqlServer(name, linkId, query.get('sender') ?? '');
  if (primary === null) {
    server.handleUpgrade(request, socket, head, (webSocket) => {
      const channel = new SocketChannel<FromPrimary, ToPrimary>(webSocket, context.logger);
      channel.transport = socket;
      databases.serveSql(name, linkId, channel);
    });
    return;
  }
  const moving = new TidemarkError('UNAVAILABLE', `volume '${name}' is moving to another compute node`);
  if (isProxied) throw moving;
  const to = { incarnation: primary.computeId, url: primary.url };
  await proxySocket(to, secret, context.tls, request, socket, head).catch((error: unknown) => {
    throw error instanceof NodeGone ? moving : error;
  });
}

async function authorize(
  { auth, origins, copies }: ServerContext,
  name: string,
  request: IncomingMessage,
  socket: Socket,
): Promise<void> {
  origins.checkAdminRequest(request);
  const client = await auth.checkHeader(request.headers.authorization);
  const needed = ROUTES['WebSocket /-/global/NAME/sql'].volume;
  requireVolume(client, needed, name);
  await copies?.().require(client.grants, name, needed);
  if (socket.destroyed) return;
  const stopWatching = auth.watchKey(client, () => socket.destroy());
  const expiry = setInterval(() => {
    if (auth.nowMs() >= (client.expiresAtMs ?? Number.POSITIVE_INFINITY)) socket.destroy();
  }, EXPIRY_CHECK_MS).unref();
  socket.once('close', () => {
    stopWatching?.();
    clearInterval(expiry);
  });
}
