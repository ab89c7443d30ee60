/**
 * Sends a script's exchanges to a volume. A response is returned as its bytes in Latin-1, without what differs
 * between runs: batons, times, LSNs, and the division of a cursor's entries among fetches.
 */
import { once } from 'node:events';
import { WebSocket } from 'ws';
import { MessageReader } from '../../compute-node/server/hrana/protobuf/reader.ts';
import { clientMessageBytes, cursorBytes, pipelineBytes } from '../support/clients/protobuf-requests.ts';
import type { RealCluster } from '../support/processes/real-cluster.ts';
import type { Exchange, Request, Route } from './script.ts';

const FETCHED_ENTRIES = 100;
const TABLE_ROWS = /"decltype":"\w+"}\],"rows":\[\[/;
/** The numbers of Protobuf fields in Hrana. */
const FIELD = { baton: 1, results: 3, responseOk: 3, fetchCursor: 8, entries: 1, done: 2 };

export class Player {
  readonly #cluster: RealCluster;
  readonly #volume: string;
  readonly #tokens: ReadonlyMap<Route['role'], string>;
  readonly #batons = new Map<number, string | undefined>();
  readonly #sockets = new Map<string, WebSocket>();
  readonly #wsStreams = new Set<number>();

  constructor(cluster: RealCluster, volume: string, tokens: ReadonlyMap<Route['role'], string>) {
    this.#cluster = cluster;
    this.#volume = volume;
    this.#tokens = tokens;
  }

  async send(exchange: Exchange): Promise<string> {
    const response = await (exchange.transport === 'http'
      ? this.#overHttp(exchange)
      : this.#overWs(exchange));
    // Whether a statement that reads no table has an LSN depends on whether it had to load the schema.
    const hasLsn = TABLE_ROWS.test(response) && /"lsn":[1-9]/.test(response);
    return `${response}${hasLsn ? ' with an LSN' : ''}`
      .replace(/,"lsn":\d+/g, '')
      .replace(/"(baton|commit_lsn|query_duration_ms)":(?:"[^"]*"|\d[\d.e-]*)/g, '"$1":_');
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.close();
  }

  async #overHttp({ protocol, node, role, stream, requests }: Exchange): Promise<string> {
    const isCursor = requests[0]!.type === 'cursor';
    const isJson = protocol !== '3-protobuf';
    const body = {
      baton: this.#batons.get(stream),
      ...(isCursor ? { batch: requests[0]!.batch } : { requests }),
    };
    const url = `${this.#cluster.url(node)}/${this.#volume}/v${protocol}/${isCursor ? 'cursor' : 'pipeline'}`;
    const response = await fetch(url, {
      method: 'POST',
      headers: { authorization: `Bearer ${this.#tokens.get(role)}` },
      body: isJson ? exactJson(body) : new Uint8Array((isCursor ? cursorBytes : pipelineBytes)(body)),
    });
    const bytes = Buffer.from(await response.arrayBuffer());
    const { status, headers } = response;
    const head = `${status} ${headers.get('content-type')}\n`;
    if (!response.ok) return head + latin1(bytes);
    if (isJson) {
      this.#batons.set(stream, /"baton":"([^"]+)"/.exec(latin1(bytes))?.[1]);
      return head + latin1(bytes);
    }
    // A cursor begins with a message for the baton, whose length takes one or two bytes.
    const [start, length] = bytes[0]! < 128 ? [1, bytes[0]!] : [2, bytes[0]! - 128 + 128 * bytes[1]!];
    const first = isCursor ? bytes.subarray(start, start + length) : bytes;
    this.#batons.set(stream, fields(first, FIELD.baton, readBytes)[0]?.toString());
    const rest = isCursor ? [bytes.subarray(start + length)] : fields(bytes, FIELD.results, readBytes);
    return head + rest.map(latin1).join('\n');
  }

  async #overWs(exchange: Exchange): Promise<string> {
    const socket = await this.#socketOf(exchange);
    const ask = (request: Request): Promise<Buffer> =>
      roundTrip(socket, {
        type: 'request',
        request_id: 1,
        request: { ...request, stream_id: exchange.stream },
      });
    const responses: string[] = [];
    if (!this.#wsStreams.has(exchange.stream)) responses.push(latin1(await ask({ type: 'open_stream' })));
    this.#wsStreams.add(exchange.stream);
    for (const request of exchange.requests) {
      if (request.type !== 'cursor') {
        responses.push(latin1(await ask(request.type === 'close' ? { type: 'close_stream' } : request)));
        continue;
      }
      responses.push(latin1(await ask({ ...request, type: 'open_cursor', cursor_id: 1 })));
      const read = exchange.protocol === '3-protobuf' ? fetchedProtobuf : fetchedJson;
      const all: Fetched[] = [];
      while (!all.at(-1)?.isDone)
        all.push(read(await ask({ type: 'fetch_cursor', cursor_id: 1, max_count: FETCHED_ENTRIES })));
      responses.push(all.flatMap(({ entries }) => entries || []).join());
      responses.push(latin1(await ask({ type: 'close_cursor', cursor_id: 1 })));
    }
    return responses.join('\n');
  }

  async #socketOf({ protocol, node, role }: Route): Promise<WebSocket> {
    const key = `${protocol} ${node} ${role}`;
    const known = this.#sockets.get(key);
    if (known !== undefined) return known;
    const socket = new WebSocket(
      `ws://${this.#cluster.addressOf(node)}/${this.#volume}/`,
      `hrana${protocol}`,
    );
    this.#sockets.set(key, socket);
    await once(socket, 'open');
    await roundTrip(socket, { type: 'hello', jwt: this.#tokens.get(role) });
    return socket;
  }
}

function roundTrip(socket: WebSocket, message: object): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    socket.removeAllListeners('close').once('message', resolve);
    socket.once('close', (code, reason) => reject(new Error(`the WebSocket closed with ${code}: ${reason}`)));
    socket.send(socket.protocol.endsWith('protobuf') ? clientMessageBytes(message) : exactJson(message));
  });
}

/** JSON.stringify alone would lose -0 and the infinities. */
export function exactJson(message: object): string {
  const mark = (_key: string, value: unknown): unknown => {
    if (Object.is(value, -0)) return '<-0.0>';
    return value === Infinity || value === -Infinity ? `<${Math.sign(value)}e999>` : value;
  };
  return JSON.stringify(message, mark).replace(/"<(-0\.0|-?1e999)>"/g, '$1');
}

/** If the fetch has failed, `entries` is the whole response. */
interface Fetched {
  readonly entries: string;
  readonly isDone: boolean;
}

function fetchedJson(response: Buffer): Fetched {
  const [, entries = latin1(response), done] =
    /"entries":\[(.*)\],"done":(\w+)/s.exec(latin1(response)) ?? [];
  return { entries, isDone: done !== 'false' };
}

function fetchedProtobuf(response: Buffer): Fetched {
  const [fetched] = fields(response, FIELD.responseOk, readBytes).flatMap((ok) =>
    fields(ok, FIELD.fetchCursor, readBytes),
  );
  if (fetched === undefined) return { entries: latin1(response), isDone: true };
  return {
    entries: fields(fetched, FIELD.entries, readBytes).map(latin1).join(),
    isDone: fields(fetched, FIELD.done, (reader) => reader.bool()).includes(true),
  };
}

function fields<T>(message: Buffer, wanted: number, read: (reader: MessageReader) => T): T[] {
  const reader = new MessageReader(message);
  const found: T[] = [];
  for (let number = reader.next(); number !== null; number = reader.next()) {
    if (number === wanted) found.push(read(reader));
    else reader.skip();
  }
  return found;
}

const readBytes = (reader: MessageReader): Buffer => Buffer.from(reader.bytes());
const latin1 = (bytes: Buffer): string => bytes.toString('latin1');
