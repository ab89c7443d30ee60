/**
 * A regular client keeps sending pipelines that need no stream and that take the short path. The server remembers what
 * its last such request has established: the volume, the caller and a connection. Its next requests with the same head
 * are then neither routed nor authenticated again (short-pipeline.ts).
 *
 * Invariants
 * 1. A request is taken for a regular client's only if its target, its address and all headers that could matter are
 *    the same.
 * 2. A regular client ends with its token's key and its token's lifetime. Its connection ends with the engine, and checks
 *    a bound token and the volume's block before every batch.
 */
import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { KIB } from '../../../src/base/limits.ts';
import type { EngineConnection } from '../../engine/api.ts';
import type { Auth } from '../access/auth.ts';
import type { Caller } from '../access/caller.ts';
import type { HttpEncoding, Part } from '../hrana/encoding.ts';
import { SpareConnection } from '../hrana/spare-connection.ts';
import type { HranaVersion } from '../hrana/version.ts';

/** These headers differ between the requests of one client, and decide nothing about a pipeline. */
const IGNORED =
  /^(?:content-length|date|traceparent|tracestate|baggage|sentry-trace|b3|x-b3-\w+|x-datadog-[\w-]+|x-request-id|x-amzn-trace-id|x-cloud-trace-context|cf-ray)$/i;
/** A client becomes regular with its second request in this period, and stays so while it makes one in each. */
const SWEEP_MS = 1_000;
const MAX_CLIENTS = 256;
const MAX_KEY_LENGTH = 4 * KIB;

export interface ClientHead {
  /** The target as the client has sent it. */
  readonly target: string;
  readonly volume: string;
  readonly authorization: string | undefined;
  readonly caller: Caller;
  readonly version: HranaVersion;
  readonly encoding: HttpEncoding<Part>;
  connect(): Promise<EngineConnection>;
}

export interface RegularClient {
  /** What the latest request on the usual way has established. */
  head: ClientHead;
  readonly spare: SpareConnection;
  /** True if a request has taken the short path through `spare` since the last sweep. */
  isUsed: boolean;
  /** The requests that wait for their commits. */
  waiting: number;
  stopWatching: (() => void) | null;
}

export class RegularClients {
  readonly #auth: Pick<Auth, 'checkHeader' | 'nowMs' | 'watchKey'>;
  readonly #clients = new Map<string, RegularClient>();
  /** The targets of the clients. It may have further ones until the next sweep. */
  #targets = new Set<string>();
  #timer: NodeJS.Timeout | null = null;
  #isClosed = false;

  constructor(auth: Pick<Auth, 'checkHeader' | 'nowMs' | 'watchKey'>) {
    this.#auth = auth;
  }

  /** Spares the requests of other volumes the cost of their key. */
  mayHave(target: string): boolean {
    return this.#targets.has(target);
  }

  find(key: string): RegularClient | null {
    const client = this.#clients.get(key);
    if (client === undefined) return null;
    const { expiresAtMs } = client.head.caller;
    if (expiresAtMs === null || this.#auth.nowMs() < expiresAtMs) return client;
    this.#forget(key);
    return null;
  }

  /** Records a request that has come the usual way, and then taken the short path. */
  note(key: string, head: ClientHead): void {
    const client = this.#clients.get(key) ?? this.#add(key, head);
    client?.spare.noteShort(async () => {
      const signed = await this.#auth.checkHeader(head.authorization);
      client.head = head;
      client.isUsed = true;
      if (this.#clients.get(key) === client)
        client.stopWatching ??= this.#auth.watchKey(signed, () => this.#forget(key));
      return head.connect();
    });
  }

  /** Closes the connection of a forgotten client once its last request has its result. */
  release(client: RegularClient, key: string): void {
    if (client.waiting === 0 && this.#clients.get(key) !== client) client.spare.close();
  }

  close(): void {
    this.#isClosed = true;
    for (const key of this.#clients.keys()) this.#forget(key);
  }

  #add(key: string, head: ClientHead): RegularClient | null {
    if (this.#clients.size >= MAX_CLIENTS || key.length > MAX_KEY_LENGTH || this.#isClosed) return null;
    const client = { head, spare: new SpareConnection(2), isUsed: false, waiting: 0, stopWatching: null };
    this.#clients.set(key, client);
    this.#targets.add(head.target);
    this.#timer ??= setInterval(() => this.#sweep(), SWEEP_MS).unref();
    return client;
  }

  #sweep(): void {
    for (const [key, client] of this.#clients) {
      if (!client.isUsed && client.waiting === 0) this.#forget(key);
      client.isUsed = false;
    }
    this.#targets = new Set([...this.#clients.values()].map(({ head }) => head.target));
    if (this.#clients.size > 0) return;
    clearInterval(this.#timer ?? undefined);
    this.#timer = null;
  }

  #forget(key: string): void {
    const client = this.#clients.get(key);
    if (client === undefined) return;
    this.#clients.delete(key);
    client.stopWatching?.();
    this.release(client, key);
  }
}

/** `target` is the one that the client has sent. */
export function clientKeyOf(target: string, { rawHeaders, socket }: IncomingMessage): string {
  let key = `${socket instanceof TLSSocket} ${socket.remoteAddress} ${target}`;
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i] as string;
    if (!IGNORED.test(name)) key += `\n${name}:${rawHeaders[i + 1]}`;
  }
  return key;
}
