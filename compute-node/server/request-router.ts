/** Authenticates an HTTP request, and gives it to a page of the server, a plugin, the admin API or a volume. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { roleForPath, ROUTES } from '../../src/access/needs.ts';
import {
  PRIMARY_HEADER,
  PROXY_HEADER,
  REPEATED_HEADER,
  REPORT_PATH,
} from '../../src/access/proxy-protocol.ts';
import { holderOf } from '../../src/base/fair-shares.ts';
import { reportError, SessionError } from '../session/errors.ts';
import { ANONYMOUS_CLIENT, type Caller } from './access/caller.ts';
import { requireCluster, mayRead } from './access/require.ts';
import type { ProxyToPrimary } from './admin/at-primary.ts';
import { encodeError, encodeRefusal } from './hrana/encode-result.ts';
import { handleVolumeRequest, noSuchEndpoint } from './http/endpoints.ts';
import type { Requested } from './http/request-observer.ts';
import type { ServerPlugin } from './server-plugin.ts';
import { replyError, replyJson, replyPreflight, replyText } from './transport/http-reply.ts';
import { allowAnyOrigin } from './transport/http-response.ts';
import { authenticatePeer } from './peers/authenticate.ts';
import { claimsToBePeer } from '../peers/peer-key.ts';
import type { ServerRequest } from './transport/http-request.ts';
import { normalizeTarget } from './transport/request-target.ts';
import { DEFAULT_VOLUME, isReplicaPath, parseRoute, type Route, type ServerPage } from './http/routes.ts';
import { noteIfBug, type ServerContext } from './http/server-context.ts';
import { declaredVolume, onlyVolume } from './http/unnamed-volume.ts';
import { needsVolumeInTarget, targetWithVolume } from './http/volume-target.ts';
import { transportRefusal } from './transport/require-tls.ts';
import {
  DOMAIN_HEADER,
  formatVolumeDomain,
  HOST_VOLUME_HEADER,
  type VolumeDomain,
} from '../../src/access/volume-domain.ts';
import type { ProxyReports } from './http/proxy-reports.ts';
import { refuseAsStopping } from './http/take-stream.ts';
import { outcomeLostWithNode } from '../engine/outcome.ts';
import { admitBound, bindToMember } from './http/bound-request.ts';

import type { HttpServerOptions } from './server-options.ts';

const PROBES: ReadonlySet<ServerPage> = new Set(['health', 'livez', 'readyz']);

/** What changes while the server runs. */
interface ServerState {
  readonly isClosing: boolean;
  readonly volumeDomain: VolumeDomain | null;
  readonly proxies: ProxyReports;
}

export class RequestRouter {
  readonly #server: ServerState;
  readonly #options: HttpServerOptions;
  readonly #context: ServerContext;
  readonly #plugins: readonly ServerPlugin[];

  constructor(server: ServerState, options: HttpServerOptions, context: ServerContext) {
    this.#server = server;
    this.#options = options;
    this.#context = context;
    this.#plugins = (options.plugins ?? []).filter(
      ({ answerPublic, serveVolume, onError }) => answerPublic ?? serveVolume ?? onError,
    );
  }

  /** Sends the response or the error, and tells the observer. */
  async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const requested: Requested = { client: null, isAdmin: false, volume: null, outcome: 'ok' };
    try {
      await this.#handle(request, response, requested);
    } catch (error) {
      requested.outcome = reportError(error).code;
      if (!isHangUp(response, error)) noteIfBug(this.#context, error, `${request.method} ${request.url}`);
      const encoders = this.#plugins.flatMap((plugin) => plugin.onError?.(request, response, error) ?? []);
      replyError(response, error, encoders[0] ?? errorEncoderFor(request));
    }
    const { observer } = this.#context;
    if (observer !== undefined) await observer.onRequest(request, requested);
  }

  async #handle(request: IncomingMessage, response: ServerResponse, requested: Requested): Promise<void> {
    // The response object already knows that it must omit the body.
    if (request.method === 'HEAD') request.method = 'GET';
    const sentTarget = request.url ?? '/';
    request.url = normalizeTarget(sentTarget);
    const { volumeHosts } = this.#context;
    const hostVolume =
      volumeHosts === null
        ? null
        : await volumeHosts.route(request, sentTarget).catch((error: unknown) => {
            if (!request.url?.startsWith('/-')) allowAnyOrigin(response);
            throw error;
          });
    let route = parseRouteOf(request, response);
    // Health probes carry no token and reveal no data, and many probers do not support TLS.
    const isProbe = route.kind === 'page' && PROBES.has(route.page);
    const refusal = isProbe ? null : transportRefusal(request, this.#context.tls);
    let unnamedUrl = route.kind === 'volume' && route.isImplied ? request.url : null;
    if (
      refusal === null &&
      hostVolume === null &&
      request.method !== 'OPTIONS' &&
      needsVolumeInTarget(request, route)
    ) {
      const named = await targetWithVolume(request, this.#context.hasVolume);
      unnamedUrl = named === null ? request.url : null;
      request.url = named ?? `/${DEFAULT_VOLUME}${request.url}`;
      route = parseRoute(request.url);
    }
    if (route.kind === 'volume') requested.volume = route.volume;
    if (refusal !== null) throw refusal;
    if (route.kind === 'page') return this.#page(route.page, hostVolume, request, response);
    const destination = route.kind === 'admin' ? { volume: null, path: '' } : route;
    for (const plugin of this.#plugins) if (plugin.answerPublic?.(request, response, destination)) return;
    if (this.#server.isClosing) throw refuseAsStopping(response);
    if (request.method === 'POST' && request.url.split('?')[0] === REPORT_PATH)
      return this.#server.proxies.respond(request, response);
    const isRepeated = REPEATED_HEADER in request.headers;
    if (isRepeated && (route.kind === 'admin' || isReplicaPath(route.path))) throw outcomeLostWithNode();
    const peer = claimsToBePeer(request.headers)
      ? authenticatePeer(await this.#context.member(), request, response)
      : null;
    if (route.kind === 'admin') {
      requested.isAdmin = true;
      if (peer === null) this.#context.origins.checkAdminRequest(request);
      requested.client = peer ?? (await this.#callerOf(request, response));
      if (requested.client.group !== undefined)
        requested.client = await bindToMember(this.#context, requested.client, volumeOfAdminPath(request));
      const client = await admitBound(this.#context, requested.client, response, 'admin');
      this.#countFor(client.binding?.name ?? `admin ${client.subject}`, request);
      const { admin } = this.#options;
      if (admin === null) throw noSuchEndpoint(request.method ?? 'GET', '-/');
      const onOutcome = (outcome: string): void => {
        requested.outcome = outcome;
      };
      const proxy: ProxyToPrimary = (to, body) =>
        this.#context.requestProxy.pass({ to, client, body, request, response, onOutcome });
      // A request that a compute node makes on its own behalf may also be proxied.
      return admin(request, response, proxy, client);
    }
    if (request.method === 'OPTIONS') return replyPreflight(request, response);
    let caller = peer ?? (await this.#clientOf(request, response, route.path));
    requested.client = caller;
    // Another compute node passes on only what it has given to `main`.
    if (unnamedUrl !== null && peer === null) {
      const volume = await this.#volumeOfUnnamed(request, route.path, caller);
      if (volume !== route.volume) request.url = `/${volume}${unnamedUrl}`;
      route = { ...route, volume };
      requested.volume = volume;
    }
    // An embedded replica learns from `info` that its token is refused.
    if (caller.group !== undefined && (route.path === 'info' || !isPublic(request, route.path)))
      caller = await bindToMember(this.#context, caller, route.volume);
    if (caller.binding !== undefined && !isPublic(request, route.path))
      await admitBound(this.#context, caller, response, isReplicaPath(route.path) ? 'replica' : 'sql');
    const holder = holderOf(route.volume);
    if (mayRead(caller, holder)) this.#countFor(holder, request);
    const { volume, place = null, settings } = route;
    const isFromProxy = PROXY_HEADER in request.headers;
    const call = { volume, caller, place, settings, isFromProxy, isRepeated };
    const primary =
      isFromProxy && place === null && mayRead(caller, holder) ? this.#context.primaryOf(volume) : null;
    if (primary !== null) response.setHeader(PRIMARY_HEADER, encodeURIComponent(primary));
    for (const plugin of this.#plugins) {
      const serving = plugin.serveVolume?.(this.#context, call, route.path, request, response);
      if (serving != null) return serving;
    }
    return handleVolumeRequest(this.#context, call, route.path, request, response);
  }

  async #volumeOfUnnamed(request: IncomingMessage, path: string, caller: Caller): Promise<string> {
    const declared = declaredVolume(this.#context.unnamed, caller);
    if (declared !== null) return declared;
    if (roleForPath(request.method ?? 'GET', path) === null) return DEFAULT_VOLUME;
    return onlyVolume(this.#context.unnamed);
  }

  #countFor(holder: string, request: IncomingMessage): void {
    (request as ServerRequest).holder = holder;
    this.#context.sockets.assign(request.socket, holder);
  }

  /** Authenticates the client. A GET that requires no role falls back to a caller without rights. */
  async #clientOf(request: IncomingMessage, response: ServerResponse, path: string): Promise<Caller> {
    try {
      this.#context.origins.checkVolumeRequest(request);
      // Embedded replicas send their token in a header of their own.
      const own = isReplicaPath(path) ? request.headers['x-authorization'] : undefined;
      if (own !== undefined) request.headers.authorization = String(own);
      return await this.#callerOf(request, response);
    } catch (error) {
      if (!isPublic(request, path)) throw error;
      return { ...ANONYMOUS_CLIENT, grants: [], from: null, isProxied: false };
    }
  }

  async #callerOf({ headers, socket }: IncomingMessage, response: ServerResponse): Promise<Caller> {
    const { auth } = this.#context;
    const client = await auth.checkHeader(headers.authorization);
    // A cursor, an export or a slow upload could otherwise outlast a stolen key for as long as its client
    // likes.
    const stopWatching = auth.watchKey(client, () => response.destroy());
    if (stopWatching !== null) {
      if (socket.destroyed) stopWatching();
      else response.once('close', stopWatching);
    }
    return { ...client, from: socket.remoteAddress ?? null, isProxied: false };
  }

  async #page(
    page: ServerPage,
    hostVolume: string | null,
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<void> {
    if (request.method === 'OPTIONS') {
      replyPreflight(request, response);
      return;
    }
    switch (page) {
      case 'health':
      case 'livez':
        replyText(response, 200, 'ok\n');
        break;
      case 'version':
        if (this.#server.volumeDomain !== null)
          response.setHeader(DOMAIN_HEADER, formatVolumeDomain(this.#server.volumeDomain));
        if (hostVolume !== null) response.setHeader(HOST_VOLUME_HEADER, hostVolume);
        replyText(response, 200, `${this.#options.version}\n`);
        break;
      case 'readyz': {
        const { ready, reason } = this.#server.isClosing
          ? { ready: false, reason: 'closing' }
          : this.#options.ready();
        replyJson(
          response,
          ready ? 200 : 503,
          JSON.stringify({ ready, reason, warning: this.#options.warning?.() }),
        );
        break;
      }
      case 'metrics': {
        this.#context.origins.checkVolumeRequest(request);
        const caller = await this.#callerOf(request, response);
        if (caller.readsMetrics !== true) requireCluster(caller, ROUTES['GET /metrics'].cluster);
        replyText(response, 200, await this.#options.metrics());
        break;
      }
    }
  }
}

/** A group's token gets its role on one volume at a time, so a list would be incomplete. */
function volumeOfAdminPath({ url = '' }: IncomingMessage): string {
  const name = /^\/-\/volumes\/([a-z\d-]+)/.exec(url)?.[1];
  if (name !== undefined) return name;
  throw new SessionError(
    'FORBIDDEN',
    "a group's token opens only the URLs of its volumes, and the paths below /-/volumes/NAME/",
    'use a token from `tidemark token create`',
  );
}

function errorEncoderFor(request: IncomingMessage): typeof encodeError {
  // In the admin API, `error` is the object that ends a stream of lines.
  return request.url?.startsWith('/-/') ? encodeError : encodeRefusal;
}

function parseRouteOf(request: IncomingMessage, response: ServerResponse): Route {
  let route: Route | null = null;
  try {
    route = parseRoute(request.url ?? '/');
    return route;
  } finally {
    // This also covers an invalid path, so that a web page can read the error.
    if (route?.kind !== 'admin') allowAnyOrigin(response);
  }
}

/** Returns true if the client disconnected during a large response or during its own upload. */
function isHangUp(response: ServerResponse, error: unknown): boolean {
  const code = (error as NodeJS.ErrnoException | null | undefined)?.code;
  return response.destroyed && /^(?:ERR_STREAM_PREMATURE_CLOSE|ECONNRESET|EPIPE)$/.test(code ?? '');
}

function isPublic({ method }: IncomingMessage, path: string): boolean {
  return method === 'GET' && roleForPath(method, path) === null;
}
