/** The server of `tidemark proxy`: one address on loopback that outlives any compute node (docs/internals/proxy.md). */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { WebSocketServer } from 'ws';
import type { Logger } from '../../../src/adapters/logger.ts';
import { http } from '../../../src/adapters/network/lean-http.ts';
import { DEFAULT_DEADLINES } from '../../../src/base/deadlines.ts';
import { badRequest, TidemarkError } from '../../../src/base/errors.ts';
import { setErrorStatus } from '../../../compute-node/features/embedded-replicas/server/grpc-web.ts';
import { encodeRefusal } from '../../../compute-node/server/hrana/encode-result.ts';
import { refuseSocket, replyError, writeRefusal } from '../../../compute-node/server/transport/http-reply.ts';
import { AbortableResponse } from '../../../compute-node/server/transport/http-response.ts';
import { DEFAULT_HRANA_LIMITS } from '../../../compute-node/server/transport/limits.ts';
import { portInUse } from '../../../compute-node/server/transport/port-in-use.ts';
import { isExpected } from '../../../compute-node/session/errors.ts';
import { Buffers } from './buffers.ts';
import { passedOf } from './client-request.ts';
import { isMisconfigured, ProxyCluster } from './cluster.ts';
import { HttpRelay } from './http-relay.ts';
import { ProxyMemory } from './memory.ts';
import { HandshakeRefused } from './node-socket.ts';
import { openNodeSocket, SocketRelay } from './socket-relay.ts';
import { type GivenTrust, Trust } from './trust.ts';

const HOST = '127.0.0.1';
/** Each connection takes memory, and holds at most one HTTP request. Further ones are closed at once. */
const MAX_CONNECTIONS = 2_000;
/** How long a request's headers may take, and how long its body may pause. */
const STALLED_MS = 60_000;

export interface ProxyOptions extends GivenTrust {
  /** The URLs of some compute nodes. */
  readonly urls: readonly string[];
  /** 0 picks any free port. */
  readonly port: number;
  /** Where the proxy keeps what it has learned. */
  readonly directory: string;
  readonly logger: Logger;
  /** Replaces `STALLED_MS`. */
  readonly stalledMs?: number;
}

export interface RunningProxy {
  readonly url: string;
  /** Gives running requests and the transactions of WebSockets a short time to end. Idempotent. */
  close(): Promise<void>;
}

/** Resolves even if no node responds yet, unless a node shows that the settings are wrong. */
export async function startProxy(options: ProxyOptions): Promise<RunningProxy> {
  const { logger, port, stalledMs = STALLED_MS } = options;
  const urls = originsOf(options);
  const memory = await ProxyMemory.open(options.directory, urls, options.pin ?? options.ca ?? '', logger);
  const cluster = new ProxyCluster(urls, memory, new Trust(options, memory), logger);
  const buffers = new Buffers();
  const relays = new Set<SocketRelay>();
  const { keepAliveMs, maxRequestBytes } = DEFAULT_HRANA_LIMITS;

  const respond = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    try {
      await new HttpRelay(cluster, buffers, request, response).run(stalledMs);
    } catch (error) {
      if (response.closed || request.errored) return void response.destroy();
      if (!isExpected(error)) logger.log('error', 'a request failed because of a bug', { error });
      if (!response.headersSent) response.setHeader('connection', 'close');
      setErrorStatus(request, response, error);
      replyError(response, error, encodeRefusal);
    }
  };

  const upgrade = async (request: IncomingMessage, socket: Socket, head: Buffer): Promise<void> => {
    socket.on('error', () => undefined);
    try {
      const passed = passedOf(request);
      const first = await openNodeSocket(cluster, passed, protocolsOf(request), () => !socket.destroyed);
      const drop = (): void => first.webSocket.terminate();
      if (socket.destroyed) return drop();
      socket.once('close', drop);
      const handleProtocols = (): string => first.webSocket.protocol;
      const acceptor = new WebSocketServer({ noServer: true, maxPayload: maxRequestBytes, handleProtocols });
      request.headers.upgrade = 'websocket';
      acceptor.handleUpgrade(request, socket, head, (client) => {
        socket.off('close', drop);
        const relay = new SocketRelay({ cluster, buffers, logger, passed, client, socket }, first);
        relays.add(relay);
        client.once('close', () => relays.delete(relay));
      });
    } catch (error) {
      if (error instanceof HandshakeRefused) writeRefusal(socket, error.status, error.body.toString());
      else refuseSocket(socket, error);
    }
  };

  const dropAfterBug = (socket: Socket) => (error: unknown) => {
    logger.log('error', 'a connection failed because of a bug', { error });
    socket.destroy();
  };

  const server = http.createServer(
    {
      ServerResponse: AbortableResponse,
      keepAliveTimeout: keepAliveMs,
      // An upload may take any time, and a compute node limits the others.
      requestTimeout: 0,
      headersTimeout: stalledMs,
      connectionsCheckingInterval: Math.ceil(stalledMs / 2),
      noDelay: true,
      // Java's client offers HTTP/2 in this way.
      shouldUpgradeCallback: ({ headers }) => /websocket/i.test(headers.upgrade ?? ''),
    },
    (request, response) => void respond(request, response).catch(dropAfterBug(request.socket)),
  );
  server.maxConnections = MAX_CONNECTIONS;
  server.on(
    'upgrade',
    (request, socket, head) =>
      void upgrade(request, socket as Socket, head).catch(dropAfterBug(request.socket)),
  );
  try {
    await firstContact(cluster);
    await once(server.listen(port, HOST), 'listening');
  } catch (error) {
    cluster.close();
    throw (error as NodeJS.ErrnoException).code === 'EADDRINUSE'
      ? portInUse(HOST, port, error as Error)
      : error;
  }
  server.on('error', (error) => logger.log('error', 'the HTTP server failed', { error }));

  const close = async (): Promise<void> => {
    let isEmpty = false;
    server.close(() => {
      isEmpty = true;
    });
    for (
      const untilMs = performance.now() + DEFAULT_DEADLINES.drainMs;
      !isEmpty && performance.now() < untilMs;
    ) {
      server.closeIdleConnections();
      for (const relay of relays) relay.closeIfIdle();
      await cluster.nextChange();
    }
    server.closeAllConnections();
    for (const relay of relays) relay.close();
    cluster.close();
    await memory.whenSaved();
  };
  let closed: Promise<void> | undefined;
  return {
    url: `http://${HOST}:${(server.address() as AddressInfo).port}`,
    close: () => (closed ??= close()),
  };
}

/** Waits until a node responds or all have failed. Rejects if none can be used, and waiting will not help with one. */
async function firstContact(cluster: ProxyCluster): Promise<void> {
  while (cluster.links.some(({ failure }) => failure === null)) {
    if (cluster.links.some(({ report }) => report !== null)) return;
    await cluster.nextChange();
  }
  for (const { failure, url } of cluster.links) {
    if (failure === null || !isMisconfigured(failure)) continue;
    if (failure instanceof TidemarkError) throw failure;
    throw badRequest(`no trusted TLS connection to ${url.origin} is possible: ${failure.message}`, {
      cause: failure,
      nextStep:
        "Give the cluster's CA with --tls-ca or --pin, and an address that the node's certificate names. Use http:// for a node without TLS.",
    });
  }
}

function originsOf({ urls, ca, pin }: ProxyOptions): readonly string[] {
  const origins = urls.map((text) => {
    const url = URL.parse(text);
    if (url !== null && /^https?:$/.test(url.protocol) && url.href === `${url.origin}/`) return url.origin;
    throw badRequest(`"${text.replace(/\/\/.*@|\?.*/g, '')}" is not the URL of a compute node`, {
      nextStep: 'Use the form https://10.0.1.1:8080. The volume and the token belong to the application.',
    });
  });
  const isSecure = (ca ?? pin) !== undefined || origins.some((origin) => origin.startsWith('https:'));
  const plain = origins.find((origin) => origin.startsWith('http:'));
  if (isSecure && plain !== undefined)
    throw badRequest(`tokens would reach ${plain} without TLS`, { nextStep: 'Use https:// in every URL.' });
  return [...new Set(origins)];
}

function protocolsOf({ headers }: IncomingMessage): readonly string[] {
  return [...new Set(headers['sec-websocket-protocol']?.match(/[\w.-]+/g))];
}
