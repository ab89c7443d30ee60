/** Performs the requests of one WebSocket. It owns the streams, cursors and stored SQL that the client opened. */
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { Holding, ProxyMessage } from '../../../src/access/proxy-protocol.ts';
import { outcomeLostWithNode } from '../../engine/outcome.ts';
import type { Connect } from '../../session/volume-sessions.ts';
import type { Consistency } from '../../session/consistency.ts';
import { SessionError } from '../../session/errors.ts';
import type { Settings } from '../../session/pragma-settings.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { StoredSql } from '../../session/stored-sql.ts';
import { isLibraryBatch, type RequestText } from '../../session/transaction-effect.ts';
import type { AccessClient } from '../access/caller.ts';
import type { BufferAccount } from '../hrana/buffer-budget.ts';
import { type DecodeContext, decodeBatch } from '../hrana/decode-stmt.ts';
import type { Part, PlainResponse, WsEncoding } from '../hrana/encoding.ts';
import { asInt32, asObject, asText, asUint32, type JsonObject } from '../hrana/json-read.ts';
import { ProtocolError } from '../hrana/protocol-error.ts';
import { decodeStreamRequest, type Performed, performStreamRequest } from '../hrana/stream-request.ts';
import { type HranaVersion, requireVersion } from '../hrana/version.ts';
import { settingsFor } from '../http/client-settings.ts';
import { noteIfBug, type ServerContext } from '../http/server-context.ts';
import { nextRound } from '../transport/rounds.ts';
import { WsCursor } from './cursor.ts';
import type { WsFlow } from './flow.ts';

/** A cursor that has failed to open keeps its id, and so some memory, until its client closes it. */
const MAX_FAILED_CURSORS = 10_000;

export interface WsRequestsOptions<T extends Part> {
  readonly context: ServerContext;
  readonly version: HranaVersion;
  readonly encoding: WsEncoding<T>;
  readonly volume: string;
  readonly settings?: Settings | undefined;
  /** The level from the URL, which a hello may override. */
  readonly consistency: Consistency;
}

interface StreamEntry {
  readonly stream: SessionStream;
  cursorId: number | null;
  /** The number of requests so far, without those of cursors. */
  requests: number;
  /** The number of those that have no response yet. */
  pending: number;
}

/** The stream of a request from `tidemark proxy`. */
export interface ConcernedStream {
  readonly isRepeated: boolean;
  readonly holding: () => Holding | undefined;
}

/** `cursor` is null if its open_cursor request failed, or if it was lost with another node. */
type CursorEntry<T extends Part> = {
  readonly cursor: WsCursor<T> | null;
  readonly streamId: number;
  readonly isLost?: true;
};

export class WsRequests<T extends Part> {
  /** The authenticated client, or null before its hello. */
  client: AccessClient | null = null;
  /** All streams share this, so the first one pins the point in time and the client sees a single state. */
  connect: Connect = () => Promise.reject(new ProtocolError('no hello message was received'));
  consistency: Consistency;
  #seenLsn: Lsn = NO_LSN;
  readonly #context: ServerContext;
  readonly #options: WsRequestsOptions<T>;
  readonly #flow: WsFlow;
  readonly #decode: DecodeContext;
  readonly #sqls: StoredSql;
  readonly #streams = new Map<number, StreamEntry | null>();
  /** The streams that close after their queued requests. */
  readonly #closing = new Set<SessionStream>();
  readonly #cursors = new Map<number, CursorEntry<T>>();
  /** The streams whose requests the proxy is repeating. */
  readonly #repeating = new Set<number>();

  constructor(options: WsRequestsOptions<T>, flow: WsFlow) {
    const { context, version } = options;
    this.#options = options;
    this.#context = context;
    this.#flow = flow;
    this.consistency = options.consistency;
    this.#sqls = new StoredSql(context.sessions.limits, context.sessions.storedSql);
    this.#decode = { version, sqls: this.#sqls, maxConditionDepth: context.limits.maxConditionDepth };
  }

  /** True if a transaction or a cursor is open, which only the client's next messages can end. */
  get awaitsClient(): boolean {
    if (this.#cursors.size > 0) return true;
    return this.#streams.values().some((entry) => entry?.stream.hasLiveTransaction);
  }

  /** Notes the LSN of a response that is being sent. */
  noteSeen(lsn: Lsn): void {
    if (lsn > this.#seenLsn) this.#seenLsn = lsn;
  }

  /** Call it before `perform`. */
  concernedBy(body: unknown): ConcernedStream {
    const { type, stream_id, cursor_id } = (body ?? {}) as JsonObject;
    const id = (stream_id ?? this.#cursors.get(cursor_id as number)?.streamId) as number;
    const entry = this.#streams.get(id);
    return {
      isRepeated: this.#repeating.has(id) && type !== 'close_stream',
      holding: () => (entry?.cursorId == null ? entry?.stream.holding : 'cursor'),
    };
  }

  /**
   * Applies a message of `tidemark proxy`, which continues a client's connection from another node here. Returns a
   * promise if the message joins its stream's queue.
   */
  obey(message: ProxyMessage): Promise<void> | null {
    switch (message.type) {
      case 'resume': {
        const { stream: id, holds, cursor } = message;
        const entry = this.#addStream(id);
        const { stream } = entry;
        if (cursor !== null) this.#reserveCursor(cursor, { cursor: null, streamId: id, isLost: true });
        entry.cursorId = cursor;
        const hadTransaction = holds === 'transaction' || holds === 'cursor';
        if (holds !== 'unused') stream.replaceAnother({ hadTransaction, hadState: holds === 'state' });
        return null;
      }
      case 'repeat':
        if (message.repetition === null) this.#repeating.delete(message.stream);
        else if (this.#streams.has(message.stream)) this.#repeating.add(message.stream);
        return this.#streams.get(message.stream)?.stream.repeat(message.repetition) ?? null;
      case 'store':
        this.#sqls.close(message.id);
        if (message.sql !== null) this.#sqls.store(message.id, message.sql);
        return null;
      case 'seen':
        this.noteSeen(message.lsn as Lsn);
        return null;
      default:
        return message satisfies never;
    }
  }

  /** Decodes the request and queues it on its stream before the first await, which preserves the order. */
  async perform(body: unknown, account: BufferAccount): Promise<Performed<T>> {
    const request = asObject(body, 'request');
    const { type } = request;
    switch (type) {
      case 'open_stream':
        return this.#openStream(asInt32(request.stream_id, 'stream_id'));
      case 'close_stream':
        return this.#closeStream(asInt32(request.stream_id, 'stream_id'));
      case 'store_sql':
        requireVersion(this.#decode.version, 2, 'the store_sql request');
        return this.#storeSql(asInt32(request.sql_id, 'sql_id'), asText(request.sql, 'sql'));
      case 'close_sql':
        requireVersion(this.#decode.version, 2, 'the close_sql request');
        this.#sqls.close(asInt32(request.sql_id, 'sql_id'));
        return done('close_sql');
      case 'open_cursor':
        requireVersion(this.#decode.version, 3, 'the open_cursor request');
        return this.#openCursor(
          asInt32(request.stream_id, 'stream_id'),
          asInt32(request.cursor_id, 'cursor_id'),
          request.batch,
        );
      case 'fetch_cursor':
        requireVersion(this.#decode.version, 3, 'the fetch_cursor request');
        return this.#fetchCursor(
          asInt32(request.cursor_id, 'cursor_id'),
          asUint32(request.max_count, 'max_count'),
        );
      case 'close_cursor':
        requireVersion(this.#decode.version, 3, 'the close_cursor request');
        return this.#closeCursor(asInt32(request.cursor_id, 'cursor_id'));
    }
    const decoded = decodeStreamRequest(type, request, this.#decode);
    if (decoded === null) {
      throw new ProtocolError(`${JSON.stringify(type)?.slice(0, 40)} is not a valid request type`, 1007);
    }
    const id = asInt32(request.stream_id, 'stream_id');
    const entry = this.#openedStream(id);
    const { stream } = entry;
    entry.requests += 1;
    entry.pending += 1;
    const isFirst = entry.requests === 1;
    return performStreamRequest(stream, decoded, {
      encoding: this.#options.encoding,
      consistency: this.#currentConsistency(),
      account,
      maxResponseBytes: this.#context.limits.maxResponseBytes,
      beforeStart: () => this.#untilStart(stream, isFirst),
    }).finally(() => {
      entry.pending -= 1;
    });
  }

  /**
   * A batch starts only while the client keeps up with the responses. One that may take the short path also joins a
   * round, as a new stream does when it connects. Otherwise each response would wake its client separately.
   */
  #untilStart(stream: SessionStream, isFirst: boolean): Promise<void> | null {
    return this.#flow.untilTaken(stream) ?? (isFirst || stream.hasLiveTransaction ? null : nextRound());
  }

  /** A client that uses a stream for only one call closes it without waiting for the response, except after `batch()`. */
  async #endsAfter(request: RequestText, id: number, entry: StreamEntry): Promise<boolean> {
    if (entry.requests <= 1 && isLibraryBatch(request)) return true;
    if (this.#streams.get(id) === entry && entry.pending === 1) await this.#flow.roundTrip();
    return entry.pending === 1 && this.#streams.get(id) !== entry;
  }

  /** The `session` level spans the whole connection: it includes what any of its streams has seen. */
  #currentConsistency(): Consistency {
    const consistency = this.consistency;
    if (consistency.level !== 'session' || this.#seenLsn <= consistency.minLsn) return consistency;
    this.consistency = { ...consistency, minLsn: this.#seenLsn };
    return this.consistency;
  }

  // Streams.

  async #openStream(id: number): Promise<Performed<T>> {
    await this.#addStream(id).stream.open();
    return done('open_stream');
  }

  #addStream(id: number): StreamEntry {
    if (this.#streams.has(id)) throw new ProtocolError(`stream_id ${id} is already in use`);
    // The id stays reserved until close_stream, even if opening fails.
    this.#streams.set(id, null);
    const settings = this.client && settingsFor(this.#options, this.client);
    const stream = this.#context.sessions.open(this.connect, settings, this.#options.volume);
    const entry: StreamEntry = { stream, cursorId: null, requests: 0, pending: 0 };
    this.#streams.set(id, entry);
    if (settings !== null)
      settings.end = { requests: null, loses: (_, request) => this.#endsAfter(request, id, entry) };
    return entry;
  }

  async #closeStream(id: number): Promise<Performed<T>> {
    const entry = this.#streams.get(id);
    if (entry === undefined) throw new ProtocolError(`there is no stream ${id}`);
    this.#streams.delete(id);
    this.#repeating.delete(id);
    if (entry !== null) {
      if (entry.cursorId !== null) this.#dropCursor(entry.cursorId);
      this.#closing.add(entry.stream);
      await entry.stream.closeInOrder().finally(() => this.#closing.delete(entry.stream));
    }
    return done('close_stream');
  }

  #openedStream(id: number): StreamEntry {
    const entry = this.#streams.get(id);
    if (entry === undefined) throw new ProtocolError(`there is no stream ${id}`);
    if (entry === null) {
      throw new SessionError('STREAM_CLOSED', `stream ${id} failed to open`, 'close it and open another one');
    }
    return entry;
  }

  // Stored SQL.

  #storeSql(id: number, sql: string): Performed<never> {
    if (this.#sqls.has(id)) throw new ProtocolError(`sql_id ${id} is already in use`);
    this.#sqls.store(id, sql);
    return done('store_sql');
  }

  // Cursors.

  async #openCursor(streamId: number, cursorId: number, batch: unknown): Promise<Performed<T>> {
    // The id stays reserved until close_cursor, even if opening fails, because fetches may be in flight.
    this.#reserveCursor(cursorId, { cursor: null, streamId });
    const entry = this.#openedStream(streamId);
    if (entry.cursorId !== null) throw new ProtocolError(`stream ${streamId} already has an open cursor`);
    const steps = decodeBatch(batch, this.#decode);
    const cursor = new WsCursor({
      encoding: this.#options.encoding,
      stream: entry.stream,
      bufferBytes: this.#context.limits.cursorBufferBytes,
      hold: this.#context.budget.hold(this.#options.volume),
      onBug: (error) => noteIfBug(this.#context, error, 'a cursor'),
    });
    this.#cursors.set(cursorId, { cursor, streamId });
    entry.cursorId = cursorId;
    await cursor.open(steps, this.#currentConsistency());
    return done('open_cursor');
  }

  #reserveCursor(id: number, entry: CursorEntry<T>): void {
    if (this.#cursors.has(id)) throw new ProtocolError(`cursor_id ${id} is already in use`);
    if (this.#cursors.size >= this.#streams.size + MAX_FAILED_CURSORS)
      throw new ProtocolError('too many cursors have failed to open; close each with close_cursor');
    this.#cursors.set(id, entry);
  }

  async #fetchCursor(cursorId: number, maxCount: number): Promise<Performed<T>> {
    const entry = this.#cursors.get(cursorId);
    if (entry === undefined) throw new ProtocolError(`there is no cursor ${cursorId}`);
    if (entry.isLost) throw outcomeLostWithNode();
    if (entry.cursor === null) {
      throw new SessionError(
        'STREAM_CLOSED',
        `cursor ${cursorId} failed to open`,
        'close it and open another one',
      );
    }
    const { lsn, ...fetched } = await entry.cursor.fetch(maxCount);
    return { answer: { type: 'fetch_cursor', ...fetched }, lsn };
  }

  #closeCursor(cursorId: number): Performed<never> {
    if (!this.#cursors.has(cursorId)) throw new ProtocolError(`there is no cursor ${cursorId}`);
    this.#dropCursor(cursorId);
    return done('close_cursor');
  }

  #dropCursor(cursorId: number): void {
    const entry = this.#cursors.get(cursorId);
    if (entry === undefined) return;
    this.#cursors.delete(cursorId);
    entry.cursor?.close();
    const owner = this.#streams.get(entry.streamId);
    if (owner != null && owner.cursorId === cursorId) owner.cursorId = null;
  }

  /** Ends the open streams. One that the client has closed finishes its requests, unless the client has vanished. */
  endStreams({ hasVanished = false } = {}): void {
    for (const { cursor } of this.#cursors.values()) cursor?.close();
    this.#cursors.clear();
    this.#sqls.clear();
    const open = [...this.#streams.values()].flatMap((entry) => entry?.stream ?? []);
    for (const stream of hasVanished ? [...open, ...this.#closing] : open)
      stream.close().catch((error: unknown) => noteIfBug(this.#context, error, 'closing a stream'));
    for (const stream of this.#closing) stream.attendance.leave();
    this.#streams.clear();
  }
}

function done(type: PlainResponse): Performed<never> {
  return { answer: { type }, lsn: NO_LSN };
}
