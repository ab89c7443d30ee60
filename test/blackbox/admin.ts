/** The operator's access to the cluster: its HTTP routes and the `tidemark` command. Errors are recorded and retried. */
import { execFile } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import Database from 'libsql';
import { MAIN } from '../support/processes/real-cluster.ts';
import type { SeededRandom } from '../support/seeded-random.ts';
import { codeOf, messageOf } from './errors.ts';
import { type Found, nowMs, type Recorder, type State } from './history.ts';
import { foundIn, readSql } from './schema.ts';

/** An operation that still fails after this long will not succeed, even on a busy machine. */
const RETRY_TIMEOUT_MS = 60_000;
const RETRY_PAUSE_MS = 250;
/** These would fill a shortened message before its error. */
const PROGRESS_LINES = /^\{"kind":"progress".*\n/gm;

export interface RequestOptions {
  readonly body?: object | Buffer;
  /** The compute node or proxy to ask. By default each attempt goes through a randomly chosen proxy. */
  readonly url?: string;
  /** Error codes that count as success, usually because an earlier attempt did the work. */
  readonly accept?: readonly string[];
}

export class Admin {
  readonly #proxies: readonly string[];
  readonly #random: SeededRandom;
  readonly #record: Recorder;

  constructor(proxies: readonly string[], random: SeededRandom, record: Recorder) {
    this.#proxies = proxies;
    this.#random = random;
    this.#record = record;
  }

  async retry<T>(what: string, attempt: () => Promise<T>, timeoutMs = RETRY_TIMEOUT_MS): Promise<T> {
    const deadlineMs = nowMs() + timeoutMs;
    for (;;) {
      const fromMs = nowMs();
      try {
        return await attempt();
      } catch (error) {
        const [code, message] = [codeOf(error), `${what}: ${messageOf(error)}`];
        if (nowMs() > deadlineMs) throw new Error(`it keeps failing: ${message}`);
        this.#record({ kind: 'error', client: 'operator', code, message, fromMs, toMs: nowMs() });
        await sleep(RETRY_PAUSE_MS);
      }
    }
  }

  /** One attempt. */
  async send(method: string, path: string, { body, url, accept = [] }: RequestOptions = {}): Promise<Buffer> {
    const response = await fetch((url ?? this.#random.pick(this.#proxies)) + path, {
      method,
      body: Buffer.isBuffer(body) ? new Uint8Array(body) : JSON.stringify(body),
      signal: AbortSignal.timeout(RETRY_TIMEOUT_MS),
    });
    const bytes = Buffer.from(await response.arrayBuffer());
    // A pipeline, and an operation that reports progress, fail inside a response whose status is 200.
    if (response.ok && (method === 'GET' || !bytes.includes('"error":{'))) return bytes;
    const error = new Error(`status ${response.status}, ${String(bytes).replace(PROGRESS_LINES, '')}`);
    const code = /"code":"(\w+)"/.exec(error.message)?.[1];
    if (accept.includes(code ?? '')) return bytes;
    throw Object.assign(error, { code });
  }

  async json<T>(method: string, path: string, options?: RequestOptions): Promise<T> {
    return this.retry(`${method} ${path}`, async () =>
      JSON.parse(String(await this.send(method, path, options))),
    );
  }

  /** Runs a script that is safe to repeat. */
  async script(volume: string, statements: readonly string[], options?: RequestOptions): Promise<void> {
    const requests = [{ type: 'sequence', sql: statements.join(';\n') }, { type: 'close' }];
    await this.json('POST', `/${volume}/v2/pipeline`, { ...options, body: { requests } });
  }

  async command(...args: readonly string[]): Promise<void> {
    await promisify(execFile)(process.execPath, [MAIN, ...args]);
  }

  /** Reads the whole volume through one compute node or proxy, and records what it holds. */
  async read(volume: string, url: string): Promise<Found[]> {
    const fromMs = nowMs();
    const body = { stmt: { sql: readSql(null) } };
    type Response = { result: { rows: { value: string }[][] } };
    const { result } = await this.json<Response>('POST', `/${volume}/v1/execute`, { body, url });
    const found = foundIn(result.rows.map((row) => row.map(({ value }) => value)));
    this.#record({
      kind: 'read',
      client: `the operator at ${url}`,
      volume,
      slice: null,
      found,
      fromMs,
      toMs: nowMs(),
    });
    return found;
  }

  /** Opens a database file with another build of SQLite, and records what it holds as a read of `state`. */
  readFile(path: string, what: string, state: State): Found[] {
    const db = new Database(path);
    try {
      const integrity = String(db.prepare('PRAGMA integrity_check').raw().all());
      if (integrity !== 'ok') throw new Error(`${what} of ${state.volume} is damaged: ${integrity}`);
      const found = foundIn(db.prepare(readSql(null)).raw().all() as unknown[][]);
      this.#record({ kind: 'read', client: what, slice: null, found, ...state });
      return found;
    } finally {
      db.close();
    }
  }
}
