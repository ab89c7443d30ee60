/**
 * Proxies a client's request to another compute node and streams the response back, so that backpressure and
 * disconnects reach the responding node. This node has authenticated the client; the other node trusts any
 * sender that proves cluster membership. That node proxies only admin requests again, and only to the primary
 * that the storage nodes name, so requests cannot loop.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  LOST_HEADER,
  NOT_RUN_HEADER,
  ORIGIN_HEADER,
  PROXY_HEADER,
  REPEATED_HEADER,
} from '../../../src/access/proxy-protocol.ts';
import type { TidemarkError } from '../../../src/base/errors.ts';
import { outcomeLostWithNode } from '../../engine/outcome.ts';
import { nameOfIncarnation } from '../../cluster/incarnation.ts';
import { type AccessClient, type Caller, encodeClient } from '../access/caller.ts';
import { CONSISTENCY_WORDS } from '../../session/consistency.ts';
import type { ClusterMember } from './member.ts';
import { RESPONDER_HEADER, CLIENT, peerHeaders } from '../../peers/peer-key.ts';
import type { Tls } from '../../../src/adapters/tls/tls.ts';
import { PeerAgents } from '../../../src/adapters/tls/agents.ts';
import { relayRequestBody, relayResponse } from './relay.ts';
import { normalizeTarget } from '../transport/request-target.ts';
import { watchOutcome } from './response-outcome.ts';

/** These errors mean that the other side closed the connection. */
const ENDED = new Set(['ECONNRESET', 'EPIPE']);
/** The request headers that are proxied. Those about the connection, route or client identity are not. */
const PASSED_HEADERS = [
  'content-type',
  'user-agent',
  'x-session-token',
  'x-libsql-client-version',
  PROXY_HEADER,
  ORIGIN_HEADER,
  REPEATED_HEADER,
  LOST_HEADER,
  ...CONSISTENCY_WORDS,
] as const;
/** These are also proxied if the body is streamed. */
const BODY_HEADERS = ['content-length', 'content-encoding'] as const;

/**
 * Calls `onLost` when the other compute node is gone, and returns a function to stop watching. The socket
 * cannot show this: a machine that loses power closes no connection, and a statement may be silent for long.
 */
export type Watch = (to: ProxiedRequest['to'], onLost: () => void) => () => void;

export interface ProxiedRequest {
  readonly to: Pick<ClusterMember, 'incarnation' | 'url'>;
  readonly client: AccessClient & Pick<Caller, 'from'>;
  /** The body, or null to stream it from the client. */
  readonly body: Uint8Array | null;
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** Receives `ok` or the other node's error code. Without it, the response is not inspected. */
  readonly onOutcome?: (outcome: string) => void;
}

/** The error for a compute node that does not respond to a proxied request. */
export class NodeGone extends Error {
  override readonly name = 'NodeGone';
  /** True if the other node may have received the request. */
  readonly mayHaveBegun: boolean;

  constructor({ incarnation, url }: ProxiedRequest['to'], mayHaveBegun: boolean, cause: unknown) {
    const why = cause instanceof Error ? ` (${cause.message})` : '';
    super(`compute node ${nameOfIncarnation(incarnation)} is no longer reachable at ${url}${why}`, { cause });
    this.mayHaveBegun = mayHaveBegun;
  }

  /** Returns the error for a client whose request may have started. */
  asUnknown(): TidemarkError {
    return outcomeLostWithNode(this);
  }
}

export class RequestProxy {
  readonly #member: () => Promise<ClusterMember>;
  readonly #watch: Watch;
  readonly #keptAlive: PeerAgents;
  readonly #usedOnce: PeerAgents;

  constructor(member: () => Promise<ClusterMember>, watch: Watch, tls: Tls | null = null) {
    this.#member = member;
    this.#watch = watch;
    this.#keptAlive = new PeerAgents(tls, { keepAlive: true });
    this.#usedOnce = new PeerAgents(tls);
  }

  /** Resolves when the response is sent or the client is gone. Rejects with NodeGone if none arrives. */
  async pass(passed: ProxiedRequest): Promise<void> {
    const { to, response, onOutcome } = passed;
    const { secret, url } = await this.#member();
    // A target with this node's own URL is an earlier incarnation, which has ended.
    if (to.url === url || !/^https?:/.test(to.url)) throw new NodeGone(to, false, null);
    const reply = await this.#request(passed, secret, false);
    if (reply === null) return onOutcome?.('OUTCOME_UNKNOWN');
    const outcome = onOutcome === undefined ? null : watchOutcome(reply);
    await relayResponse(reply, response);
    if (outcome !== null) onOutcome?.(outcome());
  }

  close(): void {
    this.#keptAlive.close();
    this.#usedOnce.close();
  }

  /** Returns null if the client is gone. `isAgain` marks a retry: the node may have had the request. */
  #request(passed: ProxiedRequest, secret: string, isAgain: boolean): Promise<IncomingMessage | null> {
    const { to, client, body, request, response } = passed;
    const url = new URL(normalizeTarget(request.url ?? '/'), to.url);
    // A streamed body cannot be sent twice, so it gets a new connection, which cannot be stale.
    const agents = body === null ? this.#usedOnce : this.#keptAlive;
    const headers: Record<string, string> = {
      ...peerHeaders(secret, to.incarnation),
      [CLIENT]: encodeClient(client),
    };
    for (const name of body === null ? [...PASSED_HEADERS, ...BODY_HEADERS] : PASSED_HEADERS) {
      const value = request.headers[name];
      if (typeof value === 'string') headers[name] = value;
    }
    if (body !== null) headers['content-length'] = String(body.byteLength);
    return new Promise((resolve, reject) => {
      let isConnected = false;
      const requested = agents.request(url, { method: request.method ?? 'GET', headers });
      const onConnected = (): void => {
        isConnected = true;
        if (body === null) relayRequestBody(request, requested);
      };
      requested.on('socket', (socket) => {
        if (socket.connecting) socket.once('connect', onConnected);
        else onConnected();
      });
      const stop = this.#watch(to, () => requested.destroy(new Error('it stopped responding')));
      requested.once('close', stop);
      requested.on('response', (response) => {
        if (response.headers[RESPONDER_HEADER] === encodeURIComponent(to.incarnation))
          return resolve(response);
        response.destroy();
        const why =
          NOT_RUN_HEADER in response.headers
            ? 'it is stopping'
            : 'a different process responds at that address';
        reject(new NodeGone(to, isAgain, new Error(why)));
      });
      requested.on('error', (error: NodeJS.ErrnoException) => {
        if (response.closed) return;
        // A live node closes a connection without responding only if it was idle, so a retry is safe.
        const isStale = requested.reusedSocket && !isAgain && ENDED.has(error.code ?? '');
        if (isStale) resolve(this.#request(passed, secret, true));
        else reject(new NodeGone(to, isAgain || isConnected, error));
      });
      const onGone = (): void => {
        if (response.writableFinished) return;
        requested.destroy();
        resolve(null);
      };
      response.once('close', onGone);
      if (response.closed) onGone();
      else if (body === null) requested.flushHeaders();
      else requested.end(body);
    });
  }
}
