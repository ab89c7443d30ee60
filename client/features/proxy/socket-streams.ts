/**
 * Follows the streams, cursors and stored SQL of one client's WebSocket, and sends each request to the node of its stream.
 *
 * Invariants
 * 1. A stream is on one node at a time, and its requests are sent in order.
 * 2. A stream leaves a live node only if that is stopping, and the stream has no request there and nothing to lose.
 * 3. The node that continues a stream is told what that has lost, and says so to the client.
 * 4. A request that a lost node may have run is sent again only as a repetition (compute-node/session/repetition.ts).
 */
import type { Holding, Repetition, ResponseNote } from '../../../src/access/proxy-protocol.ts';
import type { JsonObject } from '../../../compute-node/server/hrana/json-read.ts';
import { ProtocolError } from '../../../compute-node/server/hrana/protocol-error.ts';
import type { NodeSocket } from './node-socket.ts';
import { type StoredText, StoredTexts } from './stored-texts.ts';

/** The requests that can change a volume or a stream. */
const RUNS_SQL: ReadonlySet<unknown> = new Set(['execute', 'batch', 'sequence', 'open_cursor']);
/** The memory that a request uses in addition to its text. */
const REQUEST_OVERHEAD_BYTES = 512;

interface Stream {
  readonly id: number;
  at: NodeSocket | null;
  /** The next three are as the last response has left them. `holds` is null until the stream has been opened. */
  holds: Holding | null;
  cursor: number | null;
  /** The requests that are at the node, and those of them that run SQL. */
  sent: number;
  running: number;
  /** True if `running` has exceeded one since it was zero, so that `holds` does not show how each request began. */
  isCrowded: boolean;
  /** How the node treats the stream's next request. */
  repetition: Repetition | null;
}

export interface SocketRequest {
  readonly id: number;
  readonly data: Buffer;
  readonly type: unknown;
  /** The id of the cursor or the stored text that it concerns. */
  readonly subject: number;
  readonly stream: Stream | null;
  /** The version of the stored SQL before it, and the text that it stores. */
  readonly version: number;
  readonly text: StoredText | null;
  at: NodeSocket | null;
  repetition: Repetition | null;
  losses: number;
}

export class SocketStreams {
  /** The requests without a response, in the order of their arrival. */
  readonly requests = new Map<number, SocketRequest>();
  #requestBytes = 0;
  #unsent: SocketRequest[] = [];
  readonly #streams = new Map<number, Stream>();
  readonly #cursors = new Map<number, Stream>();
  readonly #texts = new StoredTexts();
  #seenLsn = 0;

  /** The memory of the requests, and of the stored SQL that only they need. */
  get bytes(): number {
    return this.#requestBytes + this.#texts.closedBytes;
  }

  /** True if a transaction or a cursor is open, which only the client's next messages can end. */
  get awaitsClient(): boolean {
    return this.#streams.values().some(({ holds }) => holds === 'transaction' || holds === 'cursor');
  }

  get hasUnsent(): boolean {
    return this.#unsent.length > 0;
  }

  /** Throws ProtocolError. A node checks all that the proxy does not rely on. */
  add(message: JsonObject, data: Buffer): void {
    const id = idIn(message, 'request_id');
    if (this.requests.has(id)) throw new ProtocolError(`request_id ${id} is already in use`, 1007);
    const body = (message.request ?? {}) as JsonObject;
    const { type } = body;
    const subject = subjectOf(body);
    const { version } = this.#texts;
    const sql = type === 'store_sql' && typeof body.sql === 'string' ? body.sql : null;
    const text = changesTexts(type) ? this.#texts.change(subject, sql) : null;
    const stream = this.#streamOf(body, subject);
    const request = { id, data, type, subject, stream, version, text, at: null, repetition: null, losses: 0 };
    this.requests.set(id, request);
    this.#unsent.push(request);
    this.#requestBytes += data.length + REQUEST_OVERHEAD_BYTES;
  }

  /** True if no request is running, and no stream holds anything. */
  get isIdle(): boolean {
    return this.requests.size === 0 && !this.#streams.values().some(({ holds }) => isBound(holds));
  }

  /** Sends what can be sent. `current` takes the new work, and is null while no node does. */
  send(current: NodeSocket | null): void {
    const blocked = new Set<number | undefined>();
    this.#unsent = this.#unsent.filter((request) => {
      const { stream } = request;
      const to = blocked.has(stream?.id) ? null : placeOf(stream, current);
      if (to === null) blocked.add(stream?.id);
      else this.#sendTo(to, request);
      return to === null;
    });
  }

  onResponse(from: NodeSocket, { id, isOk, holds, lsn = 0 }: ResponseNote): void {
    const request = this.requests.get(id as number);
    if (request === undefined) return;
    this.requests.delete(request.id);
    this.#requestBytes -= request.data.length + REQUEST_OVERHEAD_BYTES;
    from.seenLsn = Math.max(from.seenLsn, lsn);
    this.#seenLsn = Math.max(this.#seenLsn, lsn);
    const { stream, type, subject, text } = request;
    if (text !== null && !isOk) {
      this.#texts.forget(text);
      if (from.texts.get(subject) === text) from.texts.delete(subject);
    }
    this.#texts.keepFrom(this.requests.values().next().value?.version ?? this.#texts.version);
    if (stream === null) return;
    stream.sent -= 1;
    if (RUNS_SQL.has(type)) stream.running -= 1;
    stream.isCrowded &&= stream.running > 0;
    stream.holds = type === 'open_stream' ? (stream.holds ?? 'unused') : (holds ?? stream.holds);
    if (type === 'open_cursor') stream.cursor = subject;
    if (type === 'close_cursor') stream.cursor = null;
  }

  /** Takes back the requests that were at this node. Returns the most nodes that one of them has been lost with. */
  onLost(socket: NodeSocket): number {
    let losses = 0;
    for (const request of this.requests.values()) {
      if (request.at !== socket) continue;
      const { stream } = request;
      request.at = null;
      request.losses += 1;
      losses = Math.max(losses, request.losses);
      if (stream === null) continue;
      stream.sent -= 1;
      if (!RUNS_SQL.has(request.type)) continue;
      stream.running -= 1;
      request.repetition ??= stream.isCrowded || stream.holds === 'cursor' ? 'with-others' : 'alone';
    }
    this.#unsent = [...this.requests.values()].filter(({ at }) => at === null);
    return losses;
  }

  /** Returns true if the client would lose nothing with this socket. */
  canSpare(socket: NodeSocket): boolean {
    const needsIt = (stream: Stream | null): boolean => stream !== null && needs(stream, socket);
    const isAwaited = this.requests.values().some(({ at, stream }) => at === socket || needsIt(stream));
    return !isAwaited && !this.#streams.values().some(needsIt);
  }

  #streamOf(body: JsonObject, cursor: number): Stream | null {
    const { type } = body;
    if (changesTexts(type)) return null;
    const isOfCursor = type === 'fetch_cursor' || type === 'close_cursor';
    const id = isOfCursor ? 0 : idIn(body, 'stream_id');
    if (type === 'open_stream') {
      if (this.#streams.has(id)) throw new ProtocolError(`stream_id ${id} is already in use`);
      const unsent = { at: null, sent: 0, running: 0, isCrowded: false, repetition: null };
      this.#streams.set(id, { id, holds: null, cursor: null, ...unsent });
    }
    const stream = isOfCursor ? this.#cursors.get(cursor) : this.#streams.get(id);
    if (stream === undefined)
      throw new ProtocolError(isOfCursor ? `there is no cursor ${cursor}` : `there is no stream ${id}`);
    if (type === 'open_cursor') this.#cursors.set(cursor, stream);
    if (type === 'close_cursor') this.#cursors.delete(cursor);
    if (type === 'close_stream') {
      this.#streams.delete(id);
      for (const [other, owner] of this.#cursors) if (owner === stream) this.#cursors.delete(other);
    }
    return stream;
  }

  #sendTo(to: NodeSocket, request: SocketRequest): void {
    const { stream, repetition, type, subject, version, text } = request;
    to.catchUp(this.#texts, version, this.#seenLsn);
    if (changesTexts(type)) {
      to.textsVersion += 1;
      if (text === null) to.texts.delete(subject);
      else to.texts.set(subject, text);
    }
    if (stream !== null) {
      const { id, holds, cursor } = stream;
      if (stream.at !== to) {
        if (holds !== null) to.tell({ type: 'resume', stream: id, holds, cursor });
        stream.at = to;
        stream.repetition = null;
      }
      stream.sent += 1;
      if (RUNS_SQL.has(request.type)) {
        if (stream.repetition !== repetition) to.tell({ type: 'repeat', stream: id, repetition });
        stream.repetition = repetition;
        stream.running += 1;
        stream.isCrowded ||= stream.running > 1;
      }
    }
    request.at = to;
    to.send(request.data);
  }
}

function changesTexts(type: unknown): boolean {
  return type === 'store_sql' || type === 'close_sql';
}

function idIn(object: JsonObject, name: string): number {
  const id = object[name];
  if (typeof id === 'number' && (id | 0) === id) return id;
  throw new ProtocolError(`${name} must be a 32-bit integer`, 1007);
}

function subjectOf(body: JsonObject): number {
  const { type } = body;
  if (changesTexts(type)) return idIn(body, 'sql_id');
  const hasCursor = type === 'open_cursor' || type === 'fetch_cursor' || type === 'close_cursor';
  return hasCursor ? idIn(body, 'cursor_id') : 0;
}

/** Even a stream that holds nothing has its `last_insert_rowid()`, so it leaves only a node that is stopping. */
function needs({ at, holds }: Stream, socket: NodeSocket): boolean {
  return at === socket && (isBound(holds) || socket.link.state !== 'stopping');
}

function isBound(holds: Holding | null): boolean {
  return holds === 'state' || holds === 'transaction' || holds === 'cursor';
}

/** Returns null if the stream's next request must wait (invariant 2). */
function placeOf(stream: Stream | null, current: NodeSocket | null): NodeSocket | null {
  if (stream === null || stream.at === null || stream.at === current) return current;
  const { at, holds, sent } = stream;
  if (!at.isOpen || !needs(stream, at)) return sent > 0 ? null : current;
  // A request that waits until a silent node speaks or is lost has a known outcome.
  return at.link.state === 'silent' && !isBound(holds) ? null : at;
}
