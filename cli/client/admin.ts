/**
 * A client for the compute node's admin API under /-/. It uses plain HTTP requests, so that `status` works
 * when SQL does not.
 */
import { type IncomingMessage, request as httpRequest } from 'node:http';
import { request as httpsRequest } from 'node:https';
import type { BackupStatus } from '../../compute-node/backup/status.ts';
import type { LevelReport } from '../../compute-node/cluster/level-report.ts';
import { Readable } from 'node:stream';
import type { EngineStatus } from '../../compute-node/engine/api.ts';
import type { RunningStatement } from '../../compute-node/engine/running-batches.ts';
import type { NodeSummary, OperationProgress } from '../../compute-node/operations/nodes.ts';
import type { HistoryWindow } from '../../compute-node/volumes/timelines/api.ts';
import type { KilledStatement } from '../../compute-node/server/admin/statements.ts';
import type { VolumeLogStatus } from '../../compute-node/log/volume-log.ts';
import type { StartProgress } from '../../src/adapters/grpc/starting-server.ts';
import type { TopologyNode } from '../../compute-node/monitoring/topology.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import type { ScrubProgress } from '../../compute-node/operations/scrub.ts';
import type { StatusReply } from '../../src/messages/status.ts';
import { refusalFromHttp } from './hrana-socket.ts';
import { agentOf, type Target } from './target.ts';
import { unreachable } from './unreachable.ts';

export interface NodeReport {
  readonly nodeId: string;
  readonly az: string;
  readonly address: string;
  readonly reachable: boolean;
  readonly error?: string | null;
  /** The node's startup progress. A compute node of an older release omits this field. */
  readonly starting?: StartProgress | null;
  readonly status: StatusReply | null;
}

export interface VolumeReport {
  readonly name: string;
  readonly open: boolean;
  readonly status: VolumeLogStatus | null;
  readonly engine: EngineStatus | null;
}

export interface ClusterReport {
  readonly computeId: string;
  readonly version: string;
  readonly url: string;
  readonly uptimeMs: number;
  readonly authWarnings?: readonly string[];
  readonly clusterId: string;
  /** The cluster's compatibility level. Releases without levels omit this field. */
  readonly level?: LevelReport;
  readonly nodes: readonly NodeReport[];
  readonly volumes: readonly VolumeReport[];
  /** The history window of each volume that is open on the compute node, where it could be read. */
  readonly windows: Readonly<Record<string, HistoryWindow>>;
  /** The cluster's compute nodes. Releases that support only one omit this field. */
  readonly computeNodes?: readonly TopologyNode[];
  /** The backup status, or null or absent if backups are off. */
  readonly backup?: BackupStatus | null;
  /** The running statements, oldest first. A compute node of an older release omits this field. */
  readonly statements?: readonly RunningStatement[];
}

export interface MovedVolume {
  readonly name: string;
  /** The compute node that is now the volume's primary. */
  readonly to: string;
  readonly url: string;
}

export interface VolumeEntry {
  readonly name: string;
  readonly volume: string | null;
}

/** A database to upload to a compute node. */
export interface SentDatabase {
  /** The name that error messages use for the database. */
  readonly path: string;
  readonly sizeBytes: number;
  chunks(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
}

export interface ImportOutcome {
  readonly pages: number;
  readonly lsn: number;
  /** Sentences that describe what will not work in the imported volume. */
  readonly notes: readonly string[];
}

export type OperationEnd = Extract<OperationProgress, { kind: 'end' }>;

const ANSWER_TIMEOUT_MS = 15_000;

export class AdminClient {
  readonly #target: Target;

  constructor(target: Target) {
    this.#target = target;
  }

  async status(): Promise<ClusterReport> {
    return (await this.json('GET', '/-/status')) as ClusterReport;
  }

  async killStatement(id: string): Promise<KilledStatement> {
    const path = `/-/statements/${encodeURIComponent(id)}/kill`;
    return (await this.json('POST', path, '{}')) as KilledStatement;
  }

  /** Moves `volume` to the compute node with id `to`, or to any responding one if `to` is omitted. */
  async failOver(volume: string, to?: string): Promise<MovedVolume> {
    const path = `/-/volumes/${encodeURIComponent(volume)}/failover`;
    return (await this.json('POST', path, JSON.stringify({ to }))) as MovedVolume;
  }

  async volumes(): Promise<readonly VolumeEntry[]> {
    return ((await this.json('GET', '/-/volumes')) as { volumes: readonly VolumeEntry[] }).volumes;
  }

  /** Creates a volume. It enforces foreign keys unless `foreignKeys` is false. */
  async createVolume(name: string, foreignKeys?: boolean): Promise<VolumeEntry> {
    return (await this.json('POST', '/-/volumes', JSON.stringify({ name, foreignKeys }))) as VolumeEntry;
  }

  async nodes(): Promise<readonly NodeSummary[]> {
    return ((await this.json('GET', '/-/nodes')) as { nodes: readonly NodeSummary[] }).nodes;
  }

  /** Returns the cluster's compatibility level, which all of its processes support. */
  async level(): Promise<LevelReport> {
    return (await this.json('GET', '/-/level')) as LevelReport;
  }

  async raiseLevel(): Promise<LevelReport> {
    return (await this.json('POST', '/-/level', '{}')) as LevelReport;
  }

  /** Adds a storage node, given as NODE=AZ@HOST:PORT. */
  async addNode(node: string): Promise<void> {
    await this.json('POST', '/-/nodes', JSON.stringify({ node }));
  }

  /** Drains or replaces a storage node, or cancels that operation. Resolves with the outcome. */
  async changeNode(
    nodeId: string,
    how: 'drain' | 'replace',
    body: object,
    onProgress: (progress: OperationProgress) => void,
  ): Promise<OperationEnd> {
    const path = `/-/nodes/${encodeURIComponent(nodeId)}/${how}`;
    const response = await this.#send('POST', path, null, JSON.stringify(body));
    await this.#refuseUnlessOk(response);
    for await (const message of this.#messagesOf(response)) {
      const progress = message as unknown as OperationProgress;
      if (progress.kind === 'end') return progress;
      onProgress(progress);
    }
    throw new TidemarkError(
      'UNAVAILABLE',
      'the response from the compute node ended before it reported the result',
      {
        nextStep: `Run \`tidemark node ${how}\` again. Moves that have started continue, and the command does the remaining work.`,
      },
    );
  }

  /** Runs a full scrub and resolves with the final report of every node. */
  async scrub(
    wishes: { readonly volume?: string; readonly node?: string },
    onProgress: (progress: ScrubProgress) => void,
  ): Promise<ScrubProgress> {
    const response = await this.#send('POST', '/-/scrub', null, JSON.stringify(wishes));
    await this.#refuseUnlessOk(response);
    for await (const message of this.#messagesOf(response)) {
      const progress = message as unknown as ScrubProgress;
      if (progress.done) return progress;
      onProgress(progress);
    }
    throw new TidemarkError(
      'UNAVAILABLE',
      'the response from the compute node ended before it reported the result of the scrub',
      {
        nextStep: 'Run the command again. The storage nodes continue the scrub.',
      },
    );
  }

  /** Requests `path` for a health check. `ok` is true for a 2xx status; other statuses do not throw. */
  async answers(
    path: string,
  ): Promise<{ readonly ok: boolean; readonly status: number; readonly body: string }> {
    const response = await this.#send('GET', path, ANSWER_TIMEOUT_MS);
    const status = response.statusCode ?? 0;
    return { ok: status >= 200 && status < 300, status, body: await readText(response) };
  }

  /** Uploads a SQLite database file. `onProgress` gets the server's progress once the upload is complete. */
  async importDatabase(
    volume: string,
    file: SentDatabase,
    { isPartial, foreignKeys }: { readonly isPartial: boolean; readonly foreignKeys?: boolean },
    onProgress: (doneBytes: number, totalBytes: number | null) => void,
    onSent: (doneBytes: number) => void = () => undefined,
  ): Promise<ImportOutcome> {
    const query = new URLSearchParams({ file: file.path, ...(isPartial ? { partial: 'true' } : {}) });
    if (foreignKeys !== undefined) query.set('foreign-keys', String(foreignKeys));
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const request = this.#open('PUT', `/-/volumes/${encodeURIComponent(volume)}/database?${query}`, {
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
      throw new TidemarkError(
        'OUTCOME_UNKNOWN',
        'the response from the compute node ended before it reported the result of the import',
        {
          nextStep: `Check the contents of volume ${volume} before you import again.`,
        },
      );
    }
    return outcome;
  }

  /** Returns the volume as a stream of SQLite file bytes, with its size and LSN if the server sends them. */
  async exportDatabase(volume: string): Promise<{
    readonly body: AsyncIterable<Buffer>;
    readonly sizeBytes: number | null;
    readonly lsn: number | null;
  }> {
    const path = `/-/volumes/${encodeURIComponent(volume)}/database`;
    const response = await this.#send('GET', path, null);
    await this.#refuseUnlessOk(response);
    const { 'content-length': length, 'tidemark-lsn': lsn } = response.headers;
    return {
      body: response as AsyncIterable<Buffer>,
      sizeBytes: length === undefined ? null : Number(length),
      lsn: lsn === undefined ? null : Number(lsn),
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

  /** Posts `body` and yields the response, which has one JSON object per line. */
  async *lines(path: string, body: object): AsyncGenerator<Record<string, unknown>> {
    const response = await this.#send('POST', path, null, JSON.stringify(body));
    await this.#refuseUnlessOk(response);
    yield* this.#messagesOf(response);
  }

  /** Posts `body` and returns the binary response with its headers. */
  async bytes(
    path: string,
    body: object,
  ): Promise<{ readonly bytes: Buffer; readonly headers: IncomingMessage['headers'] }> {
    const response = await this.#send('POST', path, null, JSON.stringify(body));
    await this.#refuseUnlessOk(response);
    const parts: Buffer[] = [];
    for await (const part of response as AsyncIterable<Buffer>) parts.push(part);
    return { bytes: Buffer.concat(parts), headers: response.headers };
  }

  /** Sends one admin request and returns the parsed JSON response. */
  async json(method: string, path: string, body?: string, timeoutMs = ANSWER_TIMEOUT_MS): Promise<unknown> {
    const response = await this.#send(method, path, timeoutMs, body);
    await this.#refuseUnlessOk(response);
    const text = await readText(response);
    try {
      return JSON.parse(text);
    } catch (cause) {
      throw new TidemarkError('UNAVAILABLE', `${this.#target.httpOrigin} did not respond with JSON`, {
        cause,
        nextStep: 'Check that the URL points to a Tidemark compute node.',
      });
    }
  }

  #send(method: string, path: string, timeoutMs: number | null, body?: string): Promise<IncomingMessage> {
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
      request.on('response', resolve);
      request.on('error', (error) => reject(this.#unreachable(error)));
      request.end(body);
    });
  }

  #open(method: string, path: string, headers: Readonly<Record<string, string>>) {
    const { httpOrigin, authToken } = this.#target;
    const send = httpOrigin.startsWith('https:') ? httpsRequest : httpRequest;
    return send(`${httpOrigin}${path}`, {
      agent: agentOf(this.#target),
      method,
      headers: { ...headers, ...(authToken === null ? {} : { authorization: `Bearer ${authToken}` }) },
    });
  }

  async #refuseUnlessOk(response: IncomingMessage): Promise<void> {
    const status = response.statusCode ?? 0;
    if (status >= 200 && status < 300) return;
    throw refusalFromHttp(status, await readText(response), this.#target.httpOrigin);
  }

  #unreachable(cause: Error): TidemarkError {
    const why = 'code' in cause && cause.message === '' ? String(cause.code) : cause.message;
    return unreachable(this.#target.httpOrigin, why, cause);
  }
}

async function readText(response: IncomingMessage): Promise<string> {
  let text = '';
  response.setEncoding('utf8');
  for await (const chunk of response) text += String(chunk);
  return text;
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
