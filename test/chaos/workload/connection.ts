/**
 * A client's connection to one compute node through the third-party client library. It adds a timeout to
 * every wait, because a paused process never responds. Over HTTP it also adds consistency levels and result
 * LSNs, which the library does not support.
 */
import { type Client, createClient, LibsqlError } from '@libsql/client';
import type { Isolation } from '../../checkers/history.ts';

const REQUEST_TIMEOUT_MS = 12_000;

/** No response arrived within the timeout. */
export class NoResponseError extends Error {
  override readonly name = 'TimeoutError';
}

export interface ConnectionOptions {
  /** An `http:` or `ws:` URL. */
  readonly url: string;
  readonly timeoutMs?: number;
}

export class Connection {
  readonly #options: ConnectionOptions;
  #client: Client;
  /** The level of subsequent requests. It applies only over HTTP. */
  isolation: Isolation = 'strong';
  /** The minimum LSN for requests at level `session`. */
  minLsn = 0;
  /** The highest LSN in a response since this was last set to null. It is always null over WebSockets. */
  lsn: number | null = null;

  constructor(options: ConnectionOptions) {
    this.#options = options;
    this.#client = this.#open();
  }

  get db(): Client {
    return this.#client;
  }

  get url(): string {
    return this.#options.url;
  }

  get knowsLevels(): boolean {
    return this.#options.url.startsWith('http');
  }

  /**
   * Waits for `call` until the timeout. After a timeout it reopens the connection, which drops pending
   * requests.
   */
  async within<T>(call: Promise<T>): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    const late = new Promise<never>((_, reject) => {
      const timeoutMs = this.#options.timeoutMs ?? REQUEST_TIMEOUT_MS;
      timer = setTimeout(() => reject(new NoResponseError(`no answer in ${timeoutMs} ms`)), timeoutMs);
    });
    try {
      return await Promise.race([call, late]);
    } catch (error) {
      // Ignore a later rejection of the call that lost the race.
      call.catch(() => undefined);
      if (error instanceof NoResponseError) this.#reopen();
      throw error;
    } finally {
      clearTimeout(timer);
    }
  }

  close(): void {
    this.#client.close();
  }

  #reopen(): void {
    this.#client.close();
    this.#client = this.#open();
  }

  #open(): Client {
    const { url, timeoutMs = REQUEST_TIMEOUT_MS } = this.#options;
    return createClient({
      url,
      fetch: async (request: Request): Promise<Response> => {
        if (this.isolation !== 'strong') {
          request.headers.set('tidemark-consistency', this.isolation);
          if (this.isolation === 'session') request.headers.set('tidemark-min-lsn', String(this.minLsn));
        }
        const response = await fetch(request, { signal: AbortSignal.timeout(timeoutMs) });
        const lsn = response.headers.get('tidemark-lsn');
        if (lsn !== null) this.lsn = Math.max(this.lsn ?? 0, Number(lsn));
        return response;
      },
    });
  }
}

/** Returns a plain client, for callers that record no history. */
export function connect(url: string, timeoutMs?: number): Client {
  return new Connection({ url, ...(timeoutMs === undefined ? {} : { timeoutMs }) }).db;
}

export function codeOf(error: unknown): string {
  if (error instanceof LibsqlError) return error.code;
  for (let cause = error; cause instanceof Error; cause = cause.cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ECONNREFUSED') return 'CONNECTION_REFUSED';
    if (cause.name === 'TimeoutError') return 'NO_ANSWER_IN_TIME';
  }
  return 'NETWORK';
}

/** If a commit fails with one of these codes, the client knows that it had no effect. */
const REFUSALS = new Set([
  'CONNECTION_REFUSED',
  'NO_QUORUM',
  'VOLUME_HELD',
  'OVERLOADED',
  'UNAVAILABLE',
  'DEPOSED',
  'STREAM_EXPIRED',
  'STREAM_CLOSED',
  'BATON_INVALID',
  'TRANSACTION_TIMEOUT',
  'TRANSACTION_LOST',
]);

export function isRefusal(code: string): boolean {
  return REFUSALS.has(code) || code.startsWith('SQLITE_');
}
