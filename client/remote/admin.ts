/**
 * A client for the compute node's admin API under /-/. It uses plain HTTP requests, so that `status` works
 * when SQL does not.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import type { CommitTrace } from '../../compute-node/log/commit-trace.ts';
import {
  type AdminRequest,
  type AdminRoute,
  type BodyOf,
  type ClusterReport,
  encodeRequest,
  type KilledStatement,
  type LineOf,
  type ResponseOf,
} from '../../compute-node/server/admin/api.ts';
import { volumeInAdminPath } from '../../src/access/volume-domain.ts';
import { watchRequest } from '../../src/adapters/network/lost-machines.ts';
import { isTidemarkError, TidemarkError } from '../../src/base/errors.ts';
import { chooseNode } from './choose-node.ts';
import { refusalFromHttp } from './hrana-socket.ts';
import { agentOf, originFor, type Target } from './target.ts';
import { CONNECT_TIMEOUT_MS, endedBefore, unanswered, unreachable, whyFailed } from './unreachable.ts';

type NodeChange = `POST /-/nodes/NAME/${'drain' | 'replace'}`;
export type OperationEnd = Extract<LineOf<NodeChange>, { kind: 'end' }>;

const RESPONSE_TIMEOUT_MS = 15_000;

export class AdminClient {
  readonly #signal: AbortSignal | undefined;
  #target: Target;
  /** Null before the first request, and after a failed one. A request is never repeated, but the next may go elsewhere. */
  #choosing: Promise<void> | null = null;

  /** `signal` breaks off all requests and responses. */
  constructor(target: Target, signal?: AbortSignal) {
    this.#target = target;
    this.#signal = signal;
  }

  /** Calls a route and returns its JSON response. A `timeoutMs` of 0 disables the timeout. */
  async call<R extends AdminRoute>(
    route: R,
    request: AdminRequest<R> = {},
    timeoutMs = RESPONSE_TIMEOUT_MS,
  ): Promise<ResponseOf<R>> {
    return this.#jsonOf(await this.#request(route, request, timeoutMs));
  }

  async #jsonOf<Body>(response: IncomingMessage): Promise<Body> {
    const text = await readText(response);
    try {
      return JSON.parse(text) as Body;
    } catch (cause) {
      throw new TidemarkError('UNAVAILABLE', `${this.#target.httpOrigin} did not respond with JSON`, {
        cause,
        nextStep: 'Check that the URL points to a Tidemark compute node.',
      });
    }
  }

  /** Calls a route that streams one JSON object per line, and yields those. */
  async *lines<R extends AdminRoute>(route: R, request: AdminRequest<R> = {}): AsyncGenerator<LineOf<R>> {
    yield* this.#messagesOf(await this.#request(route, request, null)) as AsyncGenerator<LineOf<R>>;
  }

  /** Calls a route and returns its response unread. */
  open<R extends AdminRoute>(
    route: R,
    request: AdminRequest<R>,
    timeoutMs: number | null,
  ): Promise<IncomingMessage> {
    return this.#request(route, request, timeoutMs);
  }

  /** Calls a route and returns its binary response with the headers. */
  async bytes<R extends AdminRoute>(
    route: R,
    request: AdminRequest<R>,
  ): Promise<{ readonly bytes: Buffer; readonly headers: IncomingMessage['headers'] }> {
    const response = await this.#request(route, request, null);
    return { bytes: Buffer.concat(await Array.fromAsync<Buffer>(response)), headers: response.headers };
  }

  status(): Promise<ClusterReport> {
    return this.call('GET /-/status');
  }

  killStatement(id: string): Promise<KilledStatement> {
    return this.call('POST /-/statements/NAME/kill', { names: [id] });
  }

  /** Runs a statement on the target's volume. Returns the trace of its commit, or null if it made none. */
  async trace(sql: string): Promise<CommitTrace | null> {
    const path = `/${encodeURIComponent(this.#target.volume)}/trace`;
    const response = await this.#send('POST', path, null, JSON.stringify({ sql }));
    await this.#refuseUnlessOk(response).catch((error: unknown) => {
      if (response.statusCode !== 404 || !isTidemarkError(error, 'UNSUPPORTED')) throw error;
      throw new TidemarkError('UNSUPPORTED', 'this compute node cannot trace, so the statement was not run', {
        nextStep: 'Upgrade the compute node.',
      });
    });
    return (await this.#jsonOf<{ readonly commit: CommitTrace | null }>(response)).commit;
  }

  /** Moves `volume` to the compute node with id `to`, or to any responding one if `to` is omitted. */
  failOver(volume: string, to?: string): Promise<ResponseOf<'POST /-/volumes/NAME/failover'>> {
    return this.call('POST /-/volumes/NAME/failover', { names: [volume], body: { to } });
  }

  async volumes(): Promise<readonly ResponseOf<'POST /-/volumes'>[]> {
    return (await this.call('GET /-/volumes')).volumes;
  }

  /** Creates a volume. It enforces foreign keys unless `foreignKeys` is false. */
  createVolume(
    name: string,
    foreignKeys?: boolean,
    concurrentTransactions?: boolean,
    maxBytes?: number | null,
  ): Promise<ResponseOf<'POST /-/volumes'>> {
    return this.call('POST /-/volumes', { body: { name, foreignKeys, concurrentTransactions, maxBytes } });
  }

  async nodes(): Promise<ResponseOf<'GET /-/nodes'>['nodes']> {
    return (await this.call('GET /-/nodes')).nodes;
  }

  /** Returns the cluster's compatibility level, which all of its processes support. */
  level(): Promise<ResponseOf<'GET /-/level'>> {
    return this.call('GET /-/level');
  }

  raiseLevel(): Promise<ResponseOf<'POST /-/level'>> {
    return this.call('POST /-/level');
  }

  /** Adds a storage node, given as NODE=AZ@HOST:PORT. */
  async addNode(node: string): Promise<void> {
    await this.call('POST /-/nodes', { body: { node } });
  }

  /** Takes a storage node on which nothing is left off the list. Returns false if it had been removed before. */
  async removeNode(nodeId: string): Promise<boolean> {
    // The compute node may have to open volumes to prove that none needs the node.
    return (await this.call('DELETE /-/nodes/NAME', { names: [nodeId] }, 0)).removed;
  }

  /** Drains or replaces a storage node, or cancels that operation. Resolves with the outcome. */
  async changeNode(
    nodeId: string,
    how: 'drain' | 'replace',
    body: BodyOf<NodeChange>,
    onProgress: (progress: LineOf<NodeChange>) => void,
  ): Promise<OperationEnd> {
    const route: NodeChange = `POST /-/nodes/NAME/${how}`;
    for await (const progress of this.lines(route, { names: [nodeId], body })) {
      if (progress.kind === 'end') return progress;
      onProgress(progress);
    }
    throw endedBefore(
      'it reported the result',
      'UNAVAILABLE',
      `Run \`tidemark node ${how}\` again. Moves that have started continue, and the command does the remaining work.`,
    );
  }

  /** Runs a full scrub and resolves with the final report of every node. */
  async scrub(
    body: BodyOf<'POST /-/scrub'>,
    onProgress: (progress: LineOf<'POST /-/scrub'>) => void,
  ): Promise<LineOf<'POST /-/scrub'>> {
    for await (const progress of this.lines('POST /-/scrub', { body })) {
      if (progress.done) return progress;
      onProgress(progress);
    }
    throw endedBefore(
      'it reported the result of the scrub',
      'UNAVAILABLE',
      'Run the command again. The storage nodes continue the scrub.',
    );
  }

  /** Requests `path` for a health check. `ok` is true for a 2xx status; other statuses do not throw. */
  async answers(path: string): Promise<{
    readonly ok: boolean;
    readonly status: number;
    readonly body: string;
    readonly headers: IncomingMessage['headers'];
  }> {
    const response = await this.#send('GET', path, RESPONSE_TIMEOUT_MS);
    const status = response.statusCode ?? 0;
    return {
      ok: status >= 200 && status < 300,
      status,
      body: await readText(response),
      headers: response.headers,
    };
  }

  /** Sends a body of any size to a route that streams one JSON object per line, and yields those. */
  async *upload(
    { method, path }: { readonly method: string; readonly path: string },
    {
      type,
      sizeBytes,
      chunks,
    }: { readonly type: string; readonly sizeBytes: number; readonly chunks: AsyncIterable<Uint8Array> },
  ): AsyncGenerator<Record<string, unknown>> {
    await this.#choose();
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = this.#open(method, path, { 'content-type': type, 'content-length': String(sizeBytes) });
      const body = Readable.from(chunks, { objectMode: true, highWaterMark: 1 });
      // The server may reject the request and close the connection before the upload has finished.
      let answered = false;
      request.on('response', (reply) => {
        answered = true;
        resolve(reply);
      });
      request.on('error', (error) => {
        body.destroy();
        if (!answered) reject(this.#unreachable(error));
      });
      body.on('error', (error) => {
        reject(error);
        request.destroy();
      });
      body.pipe(request);
    });
    await this.#refuseUnlessOk(response);
    yield* this.#messagesOf(response);
  }

  /** Yields each JSON line of a streamed response. Throws if a line reports an error. */
  async *#messagesOf(response: IncomingMessage): AsyncGenerator<Record<string, unknown>> {
    for await (const line of linesOf(response)) {
      const message = JSON.parse(line) as Record<string, unknown>;
      if (typeof message.error === 'object' && message.error !== null) {
        throw refusalFromHttp(0, JSON.stringify(message.error), this.#target.httpOrigin);
      }
      yield message;
    }
  }

  /** Sends a request, and rejects unless the response has a 2xx status. */
  async #request<R extends AdminRoute>(
    route: R,
    request: AdminRequest<R>,
    timeoutMs: number | null,
  ): Promise<IncomingMessage> {
    const { method, path, body } = encodeRequest(route, request);
    const response = await this.#send(
      method,
      path,
      timeoutMs,
      body === undefined ? undefined : JSON.stringify(body),
    );
    await this.#refuseUnlessOk(response);
    return response;
  }

  #choose(): Promise<void> {
    this.#choosing ??= chooseNode(this.#target, this.#signal).then(
      (chosen) => {
        this.#target = chosen;
      },
      (error: unknown) => {
        this.#choosing = null;
        throw error;
      },
    );
    return this.#choosing;
  }

  async #send(
    method: string,
    path: string,
    timeoutMs: number | null,
    body?: string,
  ): Promise<IncomingMessage> {
    await this.#choose();
    return new Promise((resolve, reject) => {
      const request = this.#open(
        method,
        path,
        body === undefined ? {} : { 'content-type': 'application/json' },
      );
      if (timeoutMs !== null) {
        request.setTimeout(timeoutMs, () =>
          request.destroy(new Error(`no response within ${timeoutMs / 1000} s`)),
        );
      }
      let mayHaveArrived = false;
      request.on('socket', (socket) => {
        mayHaveArrived = !socket.connecting;
        if (mayHaveArrived) return;
        socket.once('encrypted' in socket ? 'secureConnect' : 'connect', () => {
          mayHaveArrived = true;
        });
      });
      request.on('response', resolve);
      request.on('error', (error) => {
        const isInDoubt = mayHaveArrived && method !== 'GET';
        reject(isInDoubt ? unanswered(this.#target.httpOrigin, error) : this.#unreachable(error));
      });
      request.end(body);
    });
  }

  #open(method: string, path: string, headers: Readonly<Record<string, string>>) {
    const { httpOrigin, authToken } = this.#target;
    const send = httpOrigin.startsWith('https:') ? httpsRequest : httpRequest;
    const volume = path.startsWith('/-/') ? volumeInAdminPath(path) : this.#target.volume;
    const request = send(`${originFor(this.#target, volume)}${path}`, {
      agent: agentOf(this.#target),
      signal: this.#signal,
      method,
      headers: { ...headers, ...(authToken === null ? {} : { authorization: `Bearer ${authToken}` }) },
    });
    request.on('error', () => {
      this.#choosing = null;
    });
    return watchRequest(request, CONNECT_TIMEOUT_MS);
  }

  async #refuseUnlessOk(response: IncomingMessage): Promise<void> {
    const status = response.statusCode ?? 0;
    if (status >= 200 && status < 300) return;
    throw refusalFromHttp(status, await readText(response), this.#target.httpOrigin);
  }

  #unreachable(cause: Error): TidemarkError {
    return unreachable(this.#target.httpOrigin, whyFailed(cause), cause);
  }
}

async function* linesOf(response: IncomingMessage): AsyncGenerator<string> {
  response.setEncoding('utf8');
  let rest = '';
  for await (const chunk of response) {
    const lines = (rest + String(chunk)).split('\n');
    rest = lines.pop() ?? '';
    for (const line of lines) if (line.trim() !== '') yield line;
  }
  if (rest.trim() !== '') yield rest;
}
