/**
 * A client for the compute node's admin API under /-/. It uses plain HTTP requests, so that `status` works
 * when SQL does not.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { text as readText } from 'node:stream/consumers';
import type { ImportChoices } from '../../compute-node/engine/api.ts';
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

/** A database to upload to a compute node. */
export interface SentDatabase {
  /** The name that error messages use for the database. */
  readonly path: string;
  readonly sizeBytes: number;
  chunks(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

type NodeChange = `POST /-/nodes/NAME/${'drain' | 'replace'}`;
type ImportOutcome = Omit<Extract<LineOf<'PUT /-/volumes/NAME/database'>, { done: true }>, 'done'>;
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
    timeoutMs: number,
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

  /** Uploads a SQLite database file. `onProgress` gets the server's progress once the upload is complete. */
  importDatabase(
    volume: string,
    file: SentDatabase,
    { tenantId, ...choices }: ImportChoices & { readonly tenantId?: string | null | undefined },
    onProgress: (doneBytes: number, totalBytes: number | null) => void,
    onSent: (doneBytes: number) => void = () => undefined,
  ): Promise<ImportOutcome> {
    const target = encodeRequest('PUT /-/volumes/NAME/database', {
      names: [volume],
      query: {
        file: file.path,
        partial: choices.isPartial,
        'foreign-keys': choices.foreignKeys,
        sqlean: choices.usesSqlean,
        'text-indexes': choices.textIndexes,
        restore: choices.isRestore,
        ...seenAs(tenantId),
      },
    });
    return this.upload(target, volume, file, onProgress, onSent);
  }

  /** Sends a database to a route that responds as an import does. */
  async upload(
    { method, path }: { readonly method: string; readonly path: string },
    volume: string,
    file: SentDatabase,
    onProgress: (doneBytes: number, totalBytes: number | null) => void,
    onSent: (doneBytes: number) => void,
  ): Promise<ImportOutcome> {
    await this.#choose();
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = this.#open(method, path, {
        'content-type': 'application/vnd.sqlite3',
        'content-length': String(file.sizeBytes),
      });
      const body = Readable.from(counted(file.chunks(), onSent), { objectMode: true, highWaterMark: 1 });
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
    let outcome: ImportOutcome | null = null;
    for await (const message of this.#messagesOf(response)) {
      if (message.done === true) {
        const notes = Array.isArray(message.notes) ? message.notes.map(String) : [];
        outcome = { pages: Number(message.pages), lsn: Number(message.lsn), notes };
      } else
        onProgress(Number(message.doneBytes), message.totalBytes == null ? null : Number(message.totalBytes));
    }
    if (outcome === null) {
      throw endedBefore(
        'it reported the result of the import',
        'OUTCOME_UNKNOWN',
        `Check the contents of volume ${volume} before you import again.`,
      );
    }
    return outcome;
  }

  /** Returns the volume as a stream of SQLite file bytes, with its size and LSN if the server sends them. */
  async exportDatabase(
    volume: string,
    isAsIs?: boolean,
  ): Promise<{
    readonly body: AsyncIterable<Buffer>;
    readonly sizeBytes: number | null;
    readonly lsn: number | null;
    /** Those of SQLean's functions that the schema calls. */
    readonly sqleanFunctions: readonly string[];
  }> {
    const response = await this.#request(
      'GET /-/volumes/NAME/database',
      { names: [volume], query: { 'as-is': isAsIs } },
      null,
    );
    const {
      'content-length': length,
      'tidemark-lsn': lsn,
      'tidemark-sqlean-functions': functions,
    } = response.headers;
    return {
      body: response as AsyncIterable<Buffer>,
      sizeBytes: length === undefined ? null : Number(length),
      lsn: lsn === undefined ? null : Number(lsn),
      sqleanFunctions: functions === undefined ? [] : String(functions).split(','),
    };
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

/** Yields `chunks` and reports the running byte count to `onPassed`. */
async function* counted(
  chunks: ReturnType<SentDatabase['chunks']>,
  onPassed: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  let bytes = 0;
  for await (const chunk of chunks) {
    yield chunk;
    bytes += chunk.length;
    onPassed(bytes);
  }
}

/** Returns the parameters with which an upload requires a name to have this tenant, or to be free for null. */
export function seenAs(tenantId: string | null | undefined): {
  readonly new?: true;
  readonly 'if-tenant'?: string | undefined;
} {
  return tenantId === null ? { new: true } : { 'if-tenant': tenantId };
}
