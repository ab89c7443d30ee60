/**
 * Passes a client's HTTP request to a compute node, and to another if that one is lost.
 *
 * Invariants
 * 1. A request is sent again as it is only if no node can have run it: no connection was made, or the node has marked
 *    its refusal. A request that only reads by its route is exempt.
 * 2. Any other SQL is sent again with REPEATED_HEADER, and the response counts only if it has that header too.
 * 3. All else ends with OUTCOME_UNKNOWN, and closes the client's connection. An embedded replica's next request on that
 *    connection would tell a node that the lost response had arrived.
 */
import type { IncomingMessage, OutgoingHttpHeaders, ServerResponse } from 'node:http';
import {
  LOST_HEADER,
  NOT_RUN_HEADER,
  PRIMARY_HEADER,
  REPEATED_HEADER,
} from '../../../src/access/proxy-protocol.ts';
import { KIB, MIB } from '../../../src/base/limits.ts';
import { outcomeLostWithNode } from '../../../compute-node/engine/outcome.ts';
import { relayRequestBody, relayResponse } from '../../../compute-node/server/peers/relay.ts';
import { BodyStart, type Buffers } from './buffers.ts';
import { type Passed, passedOf } from './client-request.ts';
import { MAX_LOSSES, MAX_WAIT_MS, noComputeNode, type ProxyCluster } from './cluster.ts';
import type { NodeLink } from './node-link.ts';
import { notePassing } from './small-heap.ts';

/** A larger body is streamed, and so cannot be sent twice. */
const MAX_KEPT_REQUEST_BYTES = MIB;
/** The client gets nothing of a result before this much has arrived, so that a read can be repeated until then. */
const MAX_KEPT_RESPONSE_BYTES = 256 * KIB;

const READS_BY_ROUTE = /\/(?:wal_log\.ReplicationLog\/\w+|proxy\.Proxy\/Describe)$/;
const NOT_SQL = /^\/-(?:\/|$)|\/proxy\.Proxy\//;

type Attempt = 'done' | 'not-run' | 'lost';

export class HttpRelay {
  readonly #cluster: ProxyCluster;
  readonly #buffers: Buffers;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  readonly #passed: Passed;
  readonly #kind: 'read' | 'sql' | 'other';
  #isRepeated = false;
  /** True once a body that was not kept has been sent. */
  #isSpent = false;

  constructor(cluster: ProxyCluster, buffers: Buffers, request: IncomingMessage, response: ServerResponse) {
    this.#cluster = cluster;
    this.#buffers = buffers;
    this.#request = request;
    this.#response = response;
    this.#passed = passedOf(request);
    const [path = ''] = this.#passed.target.split('?');
    const isRead =
      /^(?:GET|HEAD|OPTIONS)$/.test(request.method ?? '') ||
      (READS_BY_ROUTE.test(path) && !path.startsWith('/-/'));
    this.#kind = isRead ? 'read' : request.method !== 'POST' || NOT_SQL.test(path) ? 'other' : 'sql';
  }

  /** Rejects with UNAVAILABLE or OUTCOME_UNKNOWN if no response has begun. */
  async run(stalledMs: number): Promise<void> {
    using body = new BodyStart(this.#buffers);
    // The server closes a socket that times out, which ends the reading.
    const { socket } = this.#request;
    socket.setTimeout(stalledMs);
    await body.read(this.#request, MAX_KEPT_REQUEST_BYTES);
    socket.setTimeout(0);
    const tried = new Set<NodeLink>();
    let untilMs = performance.now() + MAX_WAIT_MS;
    for (let losses = 0; !this.#response.closed;) {
      const link = this.#cluster.choose(this.#passed.key, tried);
      if (link === null) {
        if (performance.now() >= untilMs) throw this.#isRepeated ? outcomeLostWithNode() : noComputeNode();
        await this.#cluster.nextChange();
        tried.clear();
        continue;
      }
      tried.add(link);
      const attempt = await this.#tryAt(link, body);
      if (attempt === 'done') return;
      if (attempt === 'not-run') continue;
      losses += 1;
      if (this.#isSpent || this.#kind === 'other' || losses === MAX_LOSSES) throw outcomeLostWithNode();
      this.#isRepeated = this.#kind === 'sql';
      untilMs = performance.now() + MAX_WAIT_MS;
    }
  }

  async #tryAt(link: NodeLink, body: BodyStart): Promise<Attempt> {
    const response = this.#response;
    const requested = link.request(this.#request.method ?? 'GET', this.#passed.target, this.#headers(body));
    const work = { abandon: () => void requested.destroy() };
    let isSent = false;
    const send = (): void => {
      isSent = true;
      this.#isSpent = !body.isWhole;
      for (const chunk of body.chunks) requested.write(chunk);
      if (body.isWhole) requested.end();
      else relayRequestBody(this.#request.on('data', notePassing), requested);
    };
    requested.once('socket', (socket) => {
      if (requested.reusedSocket) send();
      else socket.once('encrypted' in socket ? 'secureConnect' : 'connect', send);
    });
    link.begin(work);
    response.once('close', work.abandon);
    using start = new BodyStart(this.#buffers);
    try {
      const reply = await new Promise<IncomingMessage>((resolve, reject) => {
        requested.on('response', resolve).on('error', reject);
      });
      const lost = reply.headers[LOST_HEADER];
      if (typeof lost === 'string') this.#cluster.lostStreams.add(lost);
      if (NOT_RUN_HEADER in reply.headers && !this.#isSpent) return 'not-run';
      if (this.#kind === 'sql' || 'content-length' in reply.headers)
        await start.read(reply, MAX_KEPT_RESPONSE_BYTES);
      // The refusal of a repetition says nothing about the first attempt.
      if (this.#isRepeated && !(REPEATED_HEADER in reply.headers)) return 'lost';
      this.#learnFrom(reply);
      await relayResponse(reply.on('data', notePassing), response, start.chunks);
      return 'done';
    } catch {
      return isSent ? 'lost' : 'not-run';
    } finally {
      response.off('close', work.abandon);
      if (!response.writableEnded) requested.destroy();
      link.end(work);
    }
  }

  #headers({ isWhole, chunks }: BodyStart): OutgoingHttpHeaders {
    const headers = { ...this.#passed.headers };
    if (this.#isRepeated) headers[REPEATED_HEADER] = 'yes';
    const lost = this.#kind === 'sql' ? this.#cluster.lostStreams.header() : null;
    if (lost !== null) headers[LOST_HEADER] = lost;
    if (isWhole) headers['content-length'] = chunks.reduce((sum, { length }) => sum + length, 0);
    else if (headers['content-length'] === undefined) headers['transfer-encoding'] = 'chunked';
    return headers;
  }

  /** A node names the primary only to a client that may read the volume. */
  #learnFrom({ headers }: IncomingMessage): void {
    const primary = headers[PRIMARY_HEADER];
    if (typeof primary !== 'string') return;
    this.#cluster.notePrimary(this.#passed.key, decodeURIComponent(primary));
    // The path decides which header a node checks, so of two different tokens neither is known to be valid.
    const { authorization, 'x-authorization': token = authorization } = this.#request.headers;
    if (typeof token === 'string' && token === (authorization ?? token)) this.#cluster.noteToken(token);
  }
}
