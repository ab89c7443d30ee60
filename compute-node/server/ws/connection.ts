/**
 * One WebSocket that speaks Hrana 1 to 3. It owns the streams, cursors and stored SQL that its client opened,
 * and they all end with it.
 *
 * 1. The requests of one stream run in arrival order. Responses are sent as they become ready.
 * 2. Only `hello` is handled until a hello is accepted, and nothing is handled after a fatal error. Messages
 *    that arrive while a token is being verified wait for the result.
 * 3. The socket is not read while too many requests are pending or too much output is unsent, so memory
 *    stays bounded.
 * 4. The connection ends when its token expires, unless the client has presented a newer one with the same
 *    subject and rights. It also ends when the key that signed the token is removed, or a bound token ends.
 * 5. The first hello fixes the connection's rights. With `max_role`, they are at most that role on the
 *    connection's volume, and none on others. The response confirms it, because older releases ignore it.
 */
import type { Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { WebSocket } from 'ws';
import { ROUTES } from '../../../src/access/needs.ts';
import { isRole, narrowGrants, ROLES, type Role } from '../../../src/access/roles.ts';
import type { Timer } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { EngineConnection } from '../../engine/api.ts';
import { type Consistency, parseConsistency } from '../../session/consistency.ts';
import { reportError, SessionError } from '../../session/errors.ts';
import { loneCallOf, loneCallRefusal } from '../../session/lone-pragma.ts';
import type { SessionStream } from '../../session/session-stream.ts';
import { StoredSql } from '../../session/stored-sql.ts';
import { connector } from '../../session/volume-sessions.ts';
import type { AccessClient } from '../access/caller.ts';
import { requireVolume } from '../access/require.ts';
import type { BufferAccount } from '../hrana/buffer-budget.ts';
import { type DecodeContext, decodeBatch } from '../hrana/decode-stmt.ts';
import type { Body, Part, PlainResponse, WsEncoding } from '../hrana/encoding.ts';
import { asInt32, asObject, asText, asUint32, type JsonObject } from '../hrana/json-read.ts';
import { MalformedError, ProtocolError } from '../hrana/protocol-error.ts';
import {
  decodeStreamRequest,
  type Performed,
  performStreamRequest,
  scriptsOf,
} from '../hrana/stream-request.ts';
import { type HranaVersion, requireVersion } from '../hrana/version.ts';
import { settingsFor } from '../http/client-settings.ts';
import { noteIfBug, type ServerContext } from '../http/server-context.ts';
import { nextRound } from '../transport/rounds.ts';
import { WsCursor } from './cursor.ts';
import { WsFlow } from './flow.ts';
import { WsIntake } from './intake.ts';

/** How long a new connection may take to say hello. */
const HELLO_TIMEOUT_MS = 60_000;
/** The longest timer that is set at once. A token can outlive the maximum delay of setTimeout. */
const MAX_TIMER_MS = 24 * 3_600_000;
/** A larger message is sent as several frames instead of being concatenated. */
const MAX_FRAME_BYTES = 1024 * 1024;
/** The close code of a server that is overloaded, or cannot check a token now. */
const TRY_AGAIN_LATER = 1013;
/** How long a lone PRAGMA waits for a close_stream that the client has sent with it, in another packet. */
const CLOSE_DELAY_MS = 100;
/** Longest close reason the protocol allows, in bytes. */
const MAX_CLOSE_REASON_BYTES = 123;

interface WsConnectionOptions<T extends Part> {
  readonly context: ServerContext;
  readonly webSocket: WebSocket;
  /** The socket under the WebSocket. */
  readonly socket: Socket;
  /** The client's own address, even if another compute node proxies the connection. */
  readonly from: string | null;
  readonly version: HranaVersion;
  readonly encoding: WsEncoding<T>;
  readonly volume: string;
  /** See routes.ts. */
  readonly place: string | null;
  /** The level from the URL, which a hello may override. */
  readonly consistency: Consistency;
  readonly onClosed: () => void;
}

interface Held {
  readonly data: Buffer;
  readonly isBinary: boolean;
}

interface StreamEntry {
  readonly stream: SessionStream;
  cursorId: number | null;
  /** The number of requests so far, without those of cursors. */
  requests: number;
}

/** `cursor` is null if its open_cursor request failed. */
type CursorEntry<T extends Part> = { readonly cursor: WsCursor<T> | null; readonly streamId: number };

export class WsConnection<T extends Part> {
  readonly #context: ServerContext;
  readonly #options: WsConnectionOptions<T>;
  readonly #encoding: WsEncoding<T>;
  readonly #webSocket: WebSocket;
  readonly #decode: DecodeContext;
  readonly #sqls: StoredSql;
  readonly #streams = new Map<number, StreamEntry | null>();
  readonly #cursors = new Map<number, CursorEntry<T>>();
  readonly #helloTimer: Timer;
  readonly #flow: WsFlow;
  /** The authenticated client, or null before its hello. */
  #client: AccessClient | null = null;
  #maxRole: Role | null = null;
  /** All streams share this, so the first one pins the point in time and the client sees a single state. */
  #connect: () => Promise<EngineConnection> = () =>
    Promise.reject(new ProtocolError('no hello message was received'));
  #expiry: Timer | null = null;
  #stopWatchingKey: (() => void) | null = null;
  #stopWatchingBinding: (() => void) | null = null;
  /** The messages that arrived while a token is being verified, or null if none is being verified. */
  #held: Held[] | null = null;
  #isGathering = false;
  #status: 'new' | 'greeted' | 'broken' | 'closed' = 'new';
  #consistency: Consistency;
  #seenLsn: Lsn = NO_LSN;

  constructor(options: WsConnectionOptions<T>) {
    const { context, webSocket, version, consistency } = options;
    this.#options = options;
    this.#encoding = options.encoding;
    this.#context = context;
    this.#webSocket = webSocket;
    this.#consistency = consistency;
    this.#flow = new WsFlow({
      webSocket,
      socket: options.socket,
      limits: context.limits,
      timers: context.sessions.timers,
    });
    this.#sqls = new StoredSql(context.sessions.limits);
    this.#decode = { version, sqls: this.#sqls, maxConditionDepth: context.limits.maxConditionDepth };
    this.#helloTimer = context.sessions.timers.after(HELLO_TIMEOUT_MS, () => {
      if (this.#status === 'new') this.#break(new ProtocolError('no hello message was received'));
    });
    const intake = new WsIntake(
      options.socket,
      context.requestBudget,
      () => (this.#client === null ? '' : options.volume),
      () => this.#refuseMessage(),
    );
    webSocket.on('message', (data, isBinary) => {
      const memory = intake.take();
      if (!this.#onMessage(data as Buffer, isBinary, memory)) memory.release();
    });
    for (const frame of ['ping', 'pong'])
      webSocket.on(frame, (data: Buffer) => intake.skipControlFrame(data));
    webSocket.on('close', () => this.#onClose());
    // The library closes the socket itself on a bad frame, bad UTF-8 or excess size. 'close' follows.
    webSocket.on('error', (error) => context.logger.log('info', 'a WebSocket failed', { error }));
  }

  /** Called every `pingIntervalMs`. */
  ping(): void {
    this.#flow.ping();
  }

  /**
   * Waits for running requests until `late` is aborted, sends a "going away" close frame, and waits at most
   * `handshakeMs` for the socket to close.
   */
  async goAway(late: AbortSignal, handshakeMs: number): Promise<void> {
    if (this.#status === 'closed') return;
    await this.#flow.quiet(late);
    if (this.#webSocket.readyState === WebSocket.CLOSED) return;
    this.#status = 'broken';
    const closed = new Promise<void>((resolve) => this.#webSocket.once('close', () => resolve()));
    const handshake = this.#context.sessions.timers.after(handshakeMs, () => this.#webSocket.terminate());
    this.#webSocket.resume();
    this.#webSocket.close(1001, 'the server is shutting down');
    await closed;
    handshake.cancel();
  }

  /** Closes the socket without reading the rest of the message, which the library would buffer. */
  #refuseMessage(): void {
    const message =
      'this compute node has reached its memory limit for requests; send fewer large ones at a time';
    this.#break(new ProtocolError(message, TRY_AGAIN_LATER));
    this.#flow.discardInput();
  }

  /** Returns true if the message has begun a request, which then releases `memory`. */
  #onMessage(data: Buffer, isBinary: boolean, memory: BufferAccount | null = null): boolean {
    if (this.#status === 'broken' || this.#status === 'closed') return false;
    if (this.#held !== null) {
      this.#held.push({ data, isBinary });
      return false;
    }
    try {
      if (isBinary !== this.#encoding.isBinary) {
        throw new ProtocolError(
          isBinary
            ? 'JSON messages must be sent in text frames'
            : 'Protobuf messages must be sent in binary frames',
          1003,
        );
      }
      const message = this.#read(data);
      switch (message.type) {
        case 'request':
          this.#onRequest(message, data.length, memory);
          return true;
        case 'hello':
          this.#onHello(message);
          break;
        default:
          throw new ProtocolError(
            `${JSON.stringify(message.type)?.slice(0, 40)} is not a valid message type`,
            1007,
          );
      }
    } catch (error) {
      this.#break(error);
    }
    return false;
  }

  #read(data: Buffer): JsonObject {
    try {
      return this.#encoding.readMessage(data);
    } catch (error) {
      throw new ProtocolError((error as Error).message, 1007);
    }
  }

  #onHello(message: JsonObject): void {
    if (this.#status === 'greeted') requireVersion(this.#decode.version, 2, 'a second hello');
    try {
      if (message.jwt != null && typeof message.jwt !== 'string')
        throw new MalformedError('jwt must be a string');
      const client = this.#context.auth.checkToken(message.jwt as string | null | undefined);
      if (client instanceof Promise || client.binding !== undefined)
        this.#greetLater(client, message).catch((error) => this.#break(error));
      else this.#greet(client, message);
    } catch (error) {
      this.#refuseHello(error);
    }
  }

  async #greetLater(checking: AccessClient | Promise<AccessClient>, message: JsonObject): Promise<void> {
    const held: Held[] = [];
    this.#held = held;
    this.#webSocket.pause();
    try {
      const client = await checking;
      const { binding } = client;
      const tenant = binding && (await this.#context.boundTokens().check(binding));
      if (this.#status !== 'closed' && this.#status !== 'broken') {
        this.#greet(client, message);
        // A later hello has the same binding, which is part of its subject.
        if (binding && tenant)
          this.#stopWatchingBinding ??= this.#context
            .boundTokens()
            .watch(binding, tenant, (error) => this.#break(error));
      }
    } catch (error) {
      this.#refuseHello(error);
    }
    this.#held = null;
    this.#webSocket.resume();
    for (const { data, isBinary } of held) this.#onMessage(data, isBinary);
  }

  #greet(client: AccessClient, { consistency, min_lsn: minLsn, max_role: maxRole = null }: JsonObject): void {
    const { volume, place } = this.#options;
    if (maxRole !== null && !isRole(maxRole))
      throw new MalformedError(`max_role must be one of ${ROLES.join(', ')}`);
    if (this.#client === null) {
      requireVolume(client, ROUTES['WebSocket /VOLUME/'].volume, volume);
      const { name } = splitPointInTime(volume);
      this.#maxRole = maxRole;
      this.#context.sockets.assign(this.#options.socket, name);
      const connect = connector(this.#context.resolveVolume, volume, {
        isNearby: place !== null,
        grants: maxRole === null ? client.grants : narrowGrants(client.grants, name, maxRole),
        client: { name: client.name, from: this.#options.from, binding: client.binding },
      });
      this.#connect = () => nextRound().then(connect);
    } else if (client.subject !== this.#client.subject) {
      throw new SessionError(
        'FORBIDDEN',
        'the new token has a different subject or different permissions than the token that opened this WebSocket',
        'open a new WebSocket with that token',
      );
    } else if (maxRole !== null && maxRole !== this.#maxRole) {
      throw new SessionError('FORBIDDEN', 'only the first hello can set max_role', 'open a new WebSocket');
    }
    if (consistency != null || minLsn != null) this.#consistency = parseConsistency(consistency, minLsn);
    this.#stopWatchingKey?.();
    this.#stopWatchingKey = this.#context.auth.watchKey(client, (error) => this.#break(error));
    this.#client = client;
    this.#watchExpiry(client);
    this.#status = 'greeted';
    this.#helloTimer.cancel();
    this.#send(this.#encoding.helloOk(this.#maxRole));
  }

  #refuseHello(error: unknown): void {
    if (this.#status === 'closed') return;
    noteIfBug(this.#context, error, 'a hello');
    const report = reportError(error);
    this.#context.audit?.record({
      client: null,
      from: this.#options.from,
      volumes: [this.#options.volume],
      act: 'hello',
      outcome: report.code,
    });
    this.#send(this.#encoding.helloError(report));
    this.#status = 'broken';
    this.#webSocket.close(
      report.code === 'UNAVAILABLE' ? TRY_AGAIN_LATER : 1008,
      closeReason(report.message),
    );
    this.#endStreams();
  }

  #watchExpiry({ expiresAtMs }: Pick<AccessClient, 'expiresAtMs'>): void {
    this.#expiry?.cancel();
    if (expiresAtMs === null) return;
    const leftMs = expiresAtMs - Date.now();
    this.#expiry = this.#context.sessions.timers.after(Math.max(0, Math.min(leftMs, MAX_TIMER_MS)), () => {
      if (leftMs > MAX_TIMER_MS) this.#watchExpiry({ expiresAtMs });
      else
        this.#break(new SessionError('UNAUTHORIZED', 'the token has expired', 'reconnect with a new token'));
    });
  }

  #onRequest(message: JsonObject, bytes: number, memory: BufferAccount | null): void {
    if (this.#status !== 'greeted') throw new ProtocolError('a request was received before hello');
    const requestId = message.request_id;
    if (typeof requestId !== 'number' || (requestId | 0) !== requestId) {
      throw new ProtocolError('request_id must be a 32-bit integer', 1007);
    }
    this.#flow.requestBegins(bytes);
    const account = this.#context.budget.account(this.#options.volume, this.#options.socket);
    this.#perform(message.request, account)
      .then(({ answer, lsn }) => {
        if (lsn > this.#seenLsn) this.#seenLsn = lsn;
        this.#send(this.#encoding.responseOk(requestId, answer, lsn), account);
        this.#flow.requestEnds(bytes);
        memory?.release();
      })
      .catch((error: unknown) => {
        memory?.release();
        this.#failRequest(requestId, bytes, account, error);
      });
  }

  #failRequest(requestId: number, bytes: number, account: BufferAccount, error: unknown): void {
    try {
      account.release();
      if (error instanceof ProtocolError) throw error;
      noteIfBug(this.#context, error, 'a WebSocket request');
      this.#send(this.#encoding.responseError(requestId, reportError(error)));
    } catch (fatal) {
      this.#break(fatal);
    }
    this.#flow.requestEnds(bytes);
  }

  /** Decodes the request and queues it on its stream before the first await, which preserves the order. */
  async #perform(body: unknown, account: BufferAccount): Promise<Performed<T>> {
    const request = asObject(body, 'request');
    const { type } = request;
    switch (type) {
      case 'open_stream':
        return this.#openStream(asInt32(request.stream_id, 'stream_id'), request.whole_session === true);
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
    const lone = entry.requests === 1 && stream.settings !== null ? loneCallOf(scriptsOf(decoded)) : null;
    const checking = lone === null ? null : loneCallRefusal(stream, lone);
    const performing = performStreamRequest(stream, decoded, {
      encoding: this.#encoding,
      consistency: this.#currentConsistency(),
      account,
      maxResponseBytes: this.#context.limits.maxResponseBytes,
      // A batch starts only while the client keeps up with the responses.
      beforeStart: () => this.#flow.untilTaken(stream.stallLimitMs),
    });
    if (checking === null) return performing;
    // A client that uses a stream for only one call closes it without waiting for the response.
    const [refusal, performed] = await Promise.all([checking, performing]);
    if (refusal === null) return performed;
    const mayCloseAtOnce = decoded.kind !== 'batch' && entry.requests === 1 && !stream.hasLiveTransaction;
    if (mayCloseAtOnce && this.#streams.get(id) === entry) await sleep(CLOSE_DELAY_MS);
    // `batch()` closes its stream only after the response, but its last two steps identify it.
    const isWholeCall = scriptsOf(decoded).slice(-2).join() === 'COMMIT,ROLLBACK';
    if (entry.requests > 1 || (this.#streams.get(id) === entry && !isWholeCall)) return performed;
    stream.settings?.dismiss();
    throw refusal;
  }

  /** The `session` level spans the whole connection: it includes what any of its streams has seen. */
  #currentConsistency(): Consistency {
    const consistency = this.#consistency;
    if (consistency.level !== 'session' || this.#seenLsn <= consistency.minLsn) return consistency;
    this.#consistency = { ...consistency, minLsn: this.#seenLsn };
    return this.#consistency;
  }

  // Streams.

  /** A client that uses the stream for its whole session loses no setting, and counts on none of another stream. */
  async #openStream(id: number, isWholeSession: boolean): Promise<Performed<T>> {
    if (this.#streams.has(id)) throw new ProtocolError(`stream_id ${id} is already in use`);
    // The id stays reserved until close_stream, even if opening fails.
    this.#streams.set(id, null);
    const settings = this.#client && settingsFor(this.#context, this.#options.volume, this.#client);
    const stream = this.#context.sessions.open(
      this.#connect,
      isWholeSession ? null : settings,
      this.#options.volume,
    );
    this.#streams.set(id, { stream, cursorId: null, requests: 0 });
    await stream.open();
    return done('open_stream');
  }

  async #closeStream(id: number): Promise<Performed<T>> {
    const entry = this.#streams.get(id);
    if (entry === undefined) throw new ProtocolError(`there is no stream ${id}`);
    this.#streams.delete(id);
    if (entry !== null) {
      if (entry.cursorId !== null) this.#dropCursor(entry.cursorId);
      await entry.stream.closeInOrder();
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
    if (this.#cursors.has(cursorId)) throw new ProtocolError(`cursor_id ${cursorId} is already in use`);
    // The id stays reserved until close_cursor, even if opening fails, because fetches may be in flight.
    this.#cursors.set(cursorId, { cursor: null, streamId });
    const entry = this.#openedStream(streamId);
    if (entry.cursorId !== null) throw new ProtocolError(`stream ${streamId} already has an open cursor`);
    const steps = decodeBatch(batch, this.#decode);
    const cursor = new WsCursor({
      encoding: this.#encoding,
      stream: entry.stream,
      timers: this.#context.sessions.timers,
      bufferBytes: this.#context.limits.cursorBufferBytes,
      onBug: (error) => noteIfBug(this.#context, error, 'a cursor'),
    });
    this.#cursors.set(cursorId, { cursor, streamId });
    entry.cursorId = cursorId;
    await cursor.open(steps, this.#currentConsistency());
    return done('open_cursor');
  }

  async #fetchCursor(cursorId: number, maxCount: number): Promise<Performed<T>> {
    const entry = this.#cursors.get(cursorId);
    if (entry === undefined) throw new ProtocolError(`there is no cursor ${cursorId}`);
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

  // The socket.

  #send(message: Body, account?: BufferAccount): void {
    if (this.#webSocket.readyState !== WebSocket.OPEN) {
      account?.release();
      return;
    }
    this.#gather();
    const onTaken = account?.isCharged === true ? () => account.release() : undefined;
    if (typeof message === 'string' || message instanceof Uint8Array) this.#webSocket.send(message, onTaken);
    else this.#sendPieces(message.pieces, onTaken);
    this.#flow.sent();
  }

  /** Sends a large message as several consecutive frames. */
  #sendPieces(parts: readonly (string | Uint8Array)[], onTaken: (() => void) | undefined): void {
    const pieces = parts.map((part) => (typeof part === 'string' ? Buffer.from(part, 'latin1') : part));
    const binary = this.#encoding.isBinary;
    const bytes = pieces.reduce((sum, { length }) => sum + length, 0);
    if (pieces.length > 1 && bytes <= MAX_FRAME_BYTES) {
      this.#webSocket.send(Buffer.concat(pieces, bytes), { binary }, onTaken);
      return;
    }
    const last = pieces.length - 1;
    for (const [i, piece] of pieces.entries()) {
      this.#webSocket.send(piece, { binary, fin: i === last }, i === last ? onTaken : undefined);
    }
  }

  /** Coalesces the responses of one tick, because the socket write is the main cost of a small response. */
  #gather(): void {
    if (this.#isGathering) return;
    this.#isGathering = true;
    const { socket } = this.#options;
    socket.cork();
    process.nextTick(() => {
      this.#isGathering = false;
      socket.uncork();
    });
  }

  /** Closes the connection after a fatal error (invariant 2). */
  #break(error: unknown): void {
    if (this.#status === 'broken' || this.#status === 'closed') return;
    noteIfBug(this.#context, error, 'a WebSocket message');
    this.#status = 'broken';
    this.#webSocket.close(closeCodeOf(error), closeReason(reportError(error).message));
    this.#endStreams();
  }

  #onClose(): void {
    this.#status = 'closed';
    this.#helloTimer.cancel();
    this.#expiry?.cancel();
    this.#stopWatchingKey?.();
    this.#stopWatchingBinding?.();
    this.#flow.end();
    this.#endStreams();
    this.#options.onClosed();
  }

  #endStreams(): void {
    for (const { cursor } of this.#cursors.values()) cursor?.close();
    this.#cursors.clear();
    for (const entry of this.#streams.values()) {
      entry?.stream.close().catch((error: unknown) => noteIfBug(this.#context, error, 'closing a stream'));
    }
    this.#streams.clear();
  }
}

function done(type: PlainResponse): Performed<never> {
  return { answer: { type }, lsn: NO_LSN };
}

function closeCodeOf(error: unknown): number {
  if (error instanceof ProtocolError) return error.closeCode;
  if (error instanceof SessionError || isTidemarkError(error, 'UNAUTHORIZED')) return 1008;
  return isTidemarkError(error, 'UNAVAILABLE') ? TRY_AGAIN_LATER : 1011;
}

function closeReason(message: string): string {
  let reason = message.slice(0, MAX_CLOSE_REASON_BYTES);
  while (Buffer.byteLength(reason) > MAX_CLOSE_REASON_BYTES) reason = reason.slice(0, -1);
  return reason;
}
