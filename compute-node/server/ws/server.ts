/** Manages a server's WebSockets: the upgrade, subprotocol negotiation, pings and shutdown. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { WebSocket, WebSocketServer } from 'ws';
import { PROXY_HEADER } from '../../../src/access/proxy-protocol.ts';
import { holderOf } from '../../../src/base/fair-shares.ts';
import { sizeText } from '../../../src/base/limits.ts';
import type { Consistency } from '../../session/consistency.ts';
import { reportError, SessionError } from '../../session/errors.ts';
import type { Settings } from '../../session/pragma-settings.ts';
import { passSocketToLabel } from '../http/at-label.ts';
import type { Part } from '../hrana/encoding.ts';
import { JSON_ENCODING } from '../hrana/json-encoding.ts';
import { PROTOBUF_ENCODING } from '../hrana/protobuf/encoding.ts';
import { chooseConsistency, type DefaultConsistencies } from '../http/consistency.ts';
import { refuseSocket } from '../transport/http-reply.ts';
import { checkPeer, claimsToBePeer, CLIENT_ADDRESS } from '../../peers/peer-key.ts';
import { queryOf } from '../transport/request-target.ts';
import { NEARBY, parseRoute } from '../http/routes.ts';
import { noteIfBug, type ServerContext } from '../http/server-context.ts';
import { type HranaVersion, parseSubprotocol, WEB_SOCKET_PROTOCOLS } from '../hrana/version.ts';
import { needsVolumeInTarget, targetWithVolume } from '../http/volume-target.ts';
import { WsConnection } from './connection.ts';

/** WebSocket close code: a message is too big. */
const TOO_BIG = 1009;

export class WsServer {
  readonly #context: ServerContext;
  readonly #server: WebSocketServer;
  readonly #connections = new Set<Pick<WsConnection<Part>, 'ping' | 'goAway'>>();
  /** The sockets that are proxied to other compute nodes, or come from another region. */
  readonly #proxied = new Set<Socket>();
  readonly #pings: NodeJS.Timeout;

  constructor(context: ServerContext) {
    this.#context = context;
    const { maxRequestBytes } = context.limits;
    /** Adds a reason when the library closes the socket for an oversized message, since it gives none. */
    class NotifyingWebSocket extends WebSocket {
      override close(code?: number, reason?: string | Buffer): void {
        const limit = `a message is larger than the limit of ${sizeText(maxRequestBytes)}; send the statements in several messages`;
        super.close(code, reason ?? (code === TOO_BIG ? limit : undefined));
      }
    }
    this.#server = new WebSocketServer({
      WebSocket: NotifyingWebSocket,
      noServer: true,
      // On a point select, compression costs more than it saves.
      perMessageDeflate: false,
      maxPayload: maxRequestBytes,
      clientTracking: false,
      handleProtocols: (offered) => choose(offered) ?? false,
    });
    this.#server.on('headers', (headers, request) => {
      if (PROXY_HEADER in request.headers) headers.push(`${PROXY_HEADER}: yes`);
    });
    this.#pings = setInterval(() => {
      for (const connection of this.#connections) connection.ping();
    }, context.limits.pingIntervalMs);
    this.#pings.unref();
  }

  get count(): number {
    return this.#connections.size;
  }

  /** `sentTarget` is the request's target before it was normalized. */
  async upgrade(request: IncomingMessage, socket: Socket, head: Buffer, sentTarget: string): Promise<void> {
    let target: Target;
    try {
      this.#context.origins.checkVolumeRequest(request);
      const { volumeHosts } = this.#context;
      const hostVolume = volumeHosts === null ? null : await volumeHosts.route(request, sentTarget);
      if (hostVolume === null && needsVolumeInTarget(request, parseRoute(request.url ?? '/')))
        request.url = (await targetWithVolume(request, this.#context.hasVolume)) ?? request.url;
      target = upgradeTarget(request, this.#context.defaultConsistency);
      const { place } = target;
      if (claimsToBePeer(request.headers)) {
        const { secret, incarnation } = await this.#context.member();
        checkPeer(request.headers, secret, incarnation);
      } else if (place !== null && place !== NEARBY) {
        if (await passSocketToLabel(this.#context, place, request, socket, head)) {
          // Only the other node sees the token, so the socket must not count against the volume's own.
          this.#context.sockets.assign(socket, `proxied ${holderOf(target.volume)}`);
          return this.closeAtShutdown(socket);
        }
      }
    } catch (error) {
      noteIfBug(this.#context, error, `the upgrade of ${request.url}`);
      return this.refuse(request, socket, error);
    }
    this.#accept(target, request, socket, head);
  }

  refuse(request: IncomingMessage, socket: Duplex, error: unknown): void {
    const requested = { client: null, isAdmin: false, volume: null, outcome: reportError(error).code };
    this.#context.observer
      ?.onRequest(request, requested)
      .catch((bug: unknown) => noteIfBug(this.#context, bug, 'an audit record'));
    refuseSocket(socket, error);
  }

  #accept(target: Target, request: IncomingMessage, socket: Socket, head: Buffer): void {
    // The claim to be a compute node has already been verified.
    const reported = claimsToBePeer(request.headers) ? request.headers[CLIENT_ADDRESS] : undefined;
    const from = typeof reported === 'string' ? reported : (socket.remoteAddress ?? null);
    // The header may list several protocols, but the library accepts only this exact value.
    request.headers.upgrade = 'websocket';
    this.#server.handleUpgrade(request, socket, head, (webSocket) => {
      const { isProtobuf, ...rest } = target;
      const options = {
        ...rest,
        context: this.#context,
        webSocket,
        socket,
        from,
        isFromProxy: PROXY_HEADER in request.headers,
        onClosed: () => this.#connections.delete(connection),
      };
      const connection = isProtobuf
        ? new WsConnection({ ...options, encoding: PROTOBUF_ENCODING })
        : new WsConnection({ ...options, encoding: JSON_ENCODING });
      this.#connections.add(connection);
    });
  }

  closeAtShutdown(socket: Socket): void {
    if (socket.destroyed) return;
    this.#proxied.add(socket);
    socket.once('close', () => this.#proxied.delete(socket));
  }

  async close(late: AbortSignal, handshakeMs: number): Promise<void> {
    clearInterval(this.#pings);
    await Promise.all([...this.#connections].map((connection) => connection.goAway(late, handshakeMs)));
    for (const socket of this.#proxied) socket.destroy();
    this.#server.close();
  }
}

interface Target {
  readonly volume: string;
  /** See routes.ts. */
  readonly place: string | null;
  readonly settings: Settings | undefined;
  readonly consistency: Consistency;
  /** Present if the request names no volume, so that the hello decides. */
  readonly consistencyOfUnnamed: ((volume: string) => Consistency) | null;
  readonly version: HranaVersion;
  readonly isProtobuf: boolean;
}

function upgradeTarget(request: IncomingMessage, defaults: DefaultConsistencies): Target {
  const url = request.url ?? '/';
  const route = parseRoute(url);
  if (route.kind !== 'volume' || route.path !== '') {
    throw new SessionError(
      'BAD_REQUEST',
      'there is no WebSocket endpoint at this path',
      'connect to /VOLUME',
    );
  }
  const query = queryOf(url);
  const { volume, place = null, settings } = route;
  const consistencyOf = (chosen: string): Consistency =>
    chooseConsistency((name) => query.get(name), { volume: chosen, place }, defaults);
  const consistencyOfUnnamed = route.isImplied ? consistencyOf : null;
  const address = { volume, place, settings, consistency: consistencyOf(volume), consistencyOfUnnamed };
  const header = request.headers['sec-websocket-protocol'];
  // As libSQL's server does: a client that names no subprotocol speaks the first version.
  if (header === undefined) return { ...address, version: 1, isProtobuf: false };
  const chosen = choose(new Set(header.split(',').map((protocol) => protocol.trim())));
  if (chosen === null) {
    throw new SessionError(
      'UNSUPPORTED',
      'none of the offered WebSocket subprotocols is supported',
      `offer one of ${WEB_SOCKET_PROTOCOLS.join(', ')}`,
    );
  }
  return { ...address, ...parseSubprotocol(chosen.toLowerCase()) };
}

/** Returns the subprotocol in the client's own spelling, because the client looks for it in its offer. */
function choose(offered: ReadonlySet<string>): string | null {
  for (const ours of WEB_SOCKET_PROTOCOLS) {
    for (const theirs of offered) if (theirs.toLowerCase() === ours) return theirs;
  }
  return null;
}
