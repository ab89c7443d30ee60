/**
 * The parts of the admin API that benchmarks use: JSON requests, line-delimited responses, and the transfer of
 * database files.
 */
import { createReadStream, createWriteStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import type { Agent, IncomingMessage } from 'node:http';
import { pipeline } from 'node:stream/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { VolumeLogStatus } from '../../compute-node/log/volume-log.ts';
import type { ComputeNodeStatus } from '../../compute-node/monitoring/status.ts';
import { type ErrorBody, TidemarkError } from '../../src/base/errors.ts';
import { agentOf, requestOf } from './request.ts';
import type { WsTarget } from './ws.ts';

const SETTLE_LIMIT_MS = 300_000;
const SETTLE_POLL_MS = 500;

export class AdminDriver {
  readonly #target: WsTarget;
  readonly #agent: Agent;

  constructor(target: WsTarget) {
    this.#target = target;
    this.#agent = agentOf(target, { keepAlive: true });
  }

  async json<T>(method: string, path: string, body?: object): Promise<T> {
    return JSON.parse(await this.#text(method, path, body)) as T;
  }

  status(): Promise<ComputeNodeStatus> {
    return this.json('GET', '/-/status');
  }

  /** Returns the status of a volume, which must be open. */
  async volume(name: string): Promise<VolumeLogStatus> {
    const { volumes } = await this.status();
    const status = volumes.find((volume) => volume.name === name)?.status;
    if (status == null) throw new TidemarkError('INTERNAL', `volume ${name} is not open`);
    return status;
  }

  /**
   * Waits until the storage nodes have coalesced everything, so that this work does not distort the next
   * measurement.
   */
  async settled(): Promise<void> {
    const untilMs = performance.now() + SETTLE_LIMIT_MS;
    while (performance.now() < untilMs) {
      const { nodes } = await this.status();
      const isSettled = nodes.every(({ status }) =>
        status?.segments.every((segment) => segment.uncoalescedRecords === 0),
      );
      if (isSettled) return;
      await sleep(SETTLE_POLL_MS);
    }
  }

  /** Returns all events of a line-delimited response. */
  async events<T>(path: string, body: object): Promise<readonly T[]> {
    return parseLines<T>(await this.#text('POST', path, body));
  }

  /** Returns the last event, which follows those of progress. */
  async last<T>(path: string, body: object): Promise<T> {
    return (await this.events<T>(path, body)).at(-1) as T;
  }

  /** Imports a database file into an empty volume. It calls `onRead` when it no longer needs the file. */
  async importFile(volume: string, filePath: string, onRead: () => void = () => {}): Promise<void> {
    const { size } = await stat(filePath);
    const text = await new Promise<string>((resolve, reject) => {
      const request = this.#open('PUT', `/-/volumes/${encodeURIComponent(volume)}/database`, {
        'content-type': 'application/vnd.sqlite3',
        'content-length': String(size),
      });
      request.on('response', (response) => responseText(response).then(resolve, reject));
      request.on('error', reject);
      createReadStream(filePath, { highWaterMark: 1 << 20 })
        .on('error', reject)
        .on('end', onRead)
        .pipe(request);
    });
    const last = parseLines<{ readonly done?: boolean }>(text).at(-1);
    if (last?.done !== true) throw new TidemarkError('UNAVAILABLE', `the import into ${volume} ended early`);
  }

  async exportFile(volume: string, filePath: string): Promise<void> {
    await pipeline(await this.#download(volume), createWriteStream(filePath));
  }

  close(): void {
    this.#agent.destroy();
  }

  async #download(volume: string): Promise<IncomingMessage> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const path = `/-/volumes/${encodeURIComponent(volume)}/database`;
      this.#open('GET', path, {}).on('response', resolve).on('error', reject).end();
    });
    if (response.statusCode !== 200) await responseText(response);
    return response;
  }

  #text(method: string, path: string, body?: object): Promise<string> {
    return new Promise((resolve, reject) => {
      const request = this.#open(
        method,
        path,
        body === undefined ? {} : { 'content-type': 'application/json' },
      );
      request.on('response', (response) => responseText(response).then(resolve, reject));
      request.on('error', reject);
      request.end(body === undefined ? undefined : JSON.stringify(body));
    });
  }

  #open(method: string, path: string, headers: Readonly<Record<string, string>>) {
    const { httpOrigin, authToken } = this.#target;
    return requestOf(this.#target)(`${httpOrigin}${path}`, {
      method,
      agent: this.#agent,
      headers: { ...headers, ...(authToken === null ? {} : { authorization: `Bearer ${authToken}` }) },
    });
  }
}

async function responseText(response: IncomingMessage): Promise<string> {
  const text = Buffer.concat(await Array.fromAsync<Buffer>(response)).toString('utf8');
  const status = response.statusCode ?? 0;
  if (status < 200 || status >= 300)
    throw new TidemarkError(
      'UNAVAILABLE',
      `the compute node responded with status ${status}: ${text.slice(0, 2_000)}`,
    );
  return text;
}

/** Parses one JSON object per line. Throws if a line reports an error. */
function parseLines<T>(text: string): readonly T[] {
  const events = text
    .split('\n')
    .filter((line) => line.trim() !== '')
    .map((line) => JSON.parse(line) as T & { readonly error?: Partial<ErrorBody> | null });
  for (const { error } of events) {
    if (error != null) throw new TidemarkError('UNAVAILABLE', `the compute node failed: ${error.message}`);
  }
  return events;
}
