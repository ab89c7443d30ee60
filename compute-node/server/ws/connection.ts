/**
 * One WebSocket that speaks Hrana 1 to 3. It authenticates the client and passes its requests to requests.ts, whose
 * streams all end with it.
 *
 * 1. The requests of one stream run in arrival order. Responses are sent as they become ready.
 * 2. Only `hello` is handled until a hello is accepted, and nothing is handled after a fatal error. Messages
 *    that arrive while a token is being verified wait for the result.
 * 3. The socket is not read while too many requests are pending or too much output is unsent, so memory
 *    stays bounded.
 * 4. The connection ends when its token expires, unless the client has presented a newer one with the same
 *    subject and rights. It also ends when the key that signed the token is removed, or a bound token ends.
 * 5. The first hello fixes the connection's rights. With `max_role`, they are at most that role on the
 *    connection's volume, and none on others. The response confirms it, because other Hrana servers ignore it.
 */
import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { ResponseNote } from '../../../src/access/proxy-protocol.ts';
import { ROUTES } from '../../../src/access/needs.ts';
import { isRole, narrowGrants, ROLES, type Role } from '../../../src/access/roles.ts';
import type { Timer } from '../../../src/env/env.ts';
import { splitPointInTime } from '../../../src/timeline/point-in-time.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type Consistency, parseConsistency } from '../../session/consistency.ts';
import { reportError, SessionError } from '../../session/errors.ts';
import { errorOfRepetition } from '../../session/repetition.ts';
import { connector } from '../../session/volume-sessions.ts';
import type { AccessClient } from '../access/caller.ts';
import { requireVolume } from '../access/require.ts';
import type { BufferAccount } from '../hrana/buffer-budget.ts';
import type { Body, Part, WsEncoding } from '../hrana/encoding.ts';
import type { JsonObject } from '../hrana/json-read.ts';
import { closeReason, MalformedError, ProtocolError } from '../hrana/protocol-error.ts';
import { requireVersion } from '../hrana/version.ts';
import { bindToMember } from '../http/bound-request.ts';
import { noteIfBug, type ServerContext } from '../http/server-context.ts';
import { declaredVolume, onlyVolume } from '../http/unnamed-volume.ts';
import { nextRound } from '../transport/rounds.ts';
import { type Holds, WsFlow } from './flow.ts';
import { WsIntake } from './intake.ts';
import { partsOf, readProxyMessage } from './proxy-messages.ts';
import { type ConcernedStream, WsRequests, type WsRequestsOptions } from './requests.ts';

/** How long a new connection may take to say hello. */
const HELLO_TIMEOUT_MS = 60_000;
/** The longest timer that is set at once. A token can outlive the maximum delay of setTimeout. */
const MAX_TIMER_MS = 24 * 3_600_000;
/** The close code of a server that is overloaded, or cannot check a token now. */
const TRY_AGAIN_LATER = 1013;
/** The code of a socket that has ended without the client's close frame. */
const NO_CLOSE_FRAME = 1006;

interface WsConnectionOptions<T extends Part> extends WsRequestsOptions<T> {
  readonly webSocket: WebSocket;
  /** The socket under the WebSocket. */
  readonly socket: Socket;
  /** The client's own address, even if another compute node proxies the connection. */
  readonly from: string | null;
  /** True if `tidemark proxy` is at the other end. It adds messages of its own, and gets a note before each response. */
  readonly isFromProxy: boolean;
  /** See routes.ts. */
  readonly place: string | null;
  /** It changes once, at the first hello, if the request has named no volume. */
  volume: string;
  /** Present for such a request. */
  readonly consistencyOfUnnamed: ((volume: string) => Consistency) | null;
  readonly onClosed: () => void;
}

interface Held {
  readonly data: Buffer;
  readonly isBinary: boolean;
}

export class WsConnection<T extends Part> {
  readonly #context: ServerContext;
  readonly #options: WsConnectionOptions<T>;
  readonly #encoding: WsEncoding<T>;
  readonly #webSocket: WebSocket;
  readonly #helloTimer: Timer;
  readonly #flow: WsFlow;
  readonly #requests: WsRequests<T>;
  #maxRole: Role | null = null;
  #expiry: Timer | null = null;
  #stopWatchingKey: (() => void) | null = null;
  #stopWatchingBinding: (() => void) | null = null;
  /** The messages that arrived while a token is being verified, or null if none is being verified. */
  #held: Held[] | null = null;
  #status: 'new' | 'greeted' | 'broken' | 'closed' = 'new';

  constructor(options: WsConnectionOptions<T>) {
    const { context, webSocket } = options;
    this.#options = options;
    this.#encoding = options.encoding;
    this.#context = context;
    this.#webSocket = webSocket;
    this.#flow = new WsFlow({
      webSocket,
      socket: options.socket,
      isBinary: options.encoding.isBinary,
      limits: context.limits,
      ...this.#holds(),
      awaitsClient: () => this.#requests.awaitsClient,
    });
    this.#requests = new WsRequests(options, this.#flow);
    this.#helloTimer = context.sessions.timers.after(HELLO_TIMEOUT_MS, () => {
      if (this.#status === 'new') this.#break(new ProtocolError('no hello message was received'));
    });
    const intake = new WsIntake(
      options.socket,
      context.requestBudget,
      () => (this.#requests.client === null ? '' : options.volume),
      () => this.#refuseMessage(),
    );
    webSocket.on('message', (data, isBinary) => {
      const memory = intake.take();
      if (!this.#onMessage(data as Buffer, isBinary, memory)) memory.release();
    });
    for (const frame of ['ping', 'pong'])
      webSocket.on(frame, (data: Buffer) => intake.skipControlFrame(data));
    webSocket.on('close', (code) => this.#onClose(code));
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
    const message = 'this compute node has reached its memory limit for requests; send fewer at a time';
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
    if (this.#flow.refuses(data.length) || memory?.grow(data.length) === false) {
      this.#refuseMessage();
      return false;
    }
    try {
      if (isBinary !== this.#encoding.isBinary) {
        if (this.#options.isFromProxy && this.#status === 'greeted') {
          this.#onProxyMessage(data);
          return false;
        }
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

  /** Any client can send these, so one that waits counts as a pending request (invariant 3). */
  #onProxyMessage(data: Buffer): void {
    const queued = this.#requests.obey(readProxyMessage(data));
    if (queued === null) return;
    this.#flow.requestBegins(0);
    void queued.then(() => this.#flow.requestEnds(0));
  }

  #read(data: Buffer): JsonObject {
    try {
      return this.#encoding.readMessage(data);
    } catch (error) {
      throw new ProtocolError((error as Error).message, 1007);
    }
  }

  #onHello(message: JsonObject): void {
    if (this.#status === 'greeted') requireVersion(this.#options.version, 2, 'a second hello');
    try {
      if (message.jwt != null && typeof message.jwt !== 'string')
        throw new MalformedError('jwt must be a string');
      const client = this.#context.auth.checkToken(message.jwt as string | null | undefined);
      if (client instanceof Promise || (client.binding ?? client.group) !== undefined || this.#lacksVolume)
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
      const signed = await checking;
      if (this.#lacksVolume) await this.#chooseVolume(signed);
      const client = await bindToMember(this.#context, signed, this.#options.volume);
      const { binding } = client;
      const tenant = binding && (await this.#context.boundTokens().check(binding));
      if (this.#status !== 'closed' && this.#status !== 'broken') {
        this.#greet(client, message, signed);
        // A later hello has the same binding, which is part of its subject.
        if (binding && tenant)
          this.#stopWatchingBinding ??= this.#context
            .boundTokens()
            .watch(binding, tenant, (error) => this.#break(error), 'sql');
      }
    } catch (error) {
      this.#refuseHello(error);
    }
    this.#held = null;
    this.#webSocket.resume();
    for (const { data, isBinary } of held) this.#onMessage(data, isBinary);
  }

  get #lacksVolume(): boolean {
    return this.#status === 'new' && this.#options.consistencyOfUnnamed !== null;
  }

  async #chooseVolume(client: AccessClient): Promise<void> {
    const { unnamed } = this.#context;
    const volume = declaredVolume(unnamed, client) ?? (await onlyVolume(unnamed));
    this.#options.volume = volume;
    this.#requests.consistency = this.#options.consistencyOfUnnamed?.(volume) ?? this.#requests.consistency;
    this.#flow.replaceHolds(this.#holds());
  }

  #holds(): Holds {
    const { context, volume } = this.#options;
    return { requests: context.requestBudget.hold(volume), results: context.budget.hold(volume) };
  }

  #greet(
    client: AccessClient,
    { consistency, min_lsn: minLsn, max_role: maxRole = null }: JsonObject,
    signed = client,
  ): void {
    const { volume, place } = this.#options;
    if (maxRole !== null && !isRole(maxRole))
      throw new MalformedError(`max_role must be one of ${ROLES.join(', ')}`);
    if (this.#requests.client === null) {
      requireVolume(client, ROUTES['WebSocket /VOLUME/'].volume, volume);
      const { name } = splitPointInTime(volume);
      this.#maxRole = maxRole;
      this.#context.sockets.assign(this.#options.socket, name);
      const connect = connector(this.#context.resolveVolume, volume, {
        isNearby: place !== null,
        grants: maxRole === null ? client.grants : narrowGrants(client.grants, name, maxRole),
        tokenGrants: client.grants,
        client: { name: client.name, from: this.#options.from, binding: client.binding },
      });
      this.#requests.connect = (isReadOnly) => nextRound().then(() => connect(isReadOnly));
    } else if (client.subject !== this.#requests.client.subject) {
      throw new SessionError(
        'FORBIDDEN',
        'the new token has a different subject or different permissions than the token that opened this WebSocket',
        'open a new WebSocket with that token',
      );
    } else if (maxRole !== null && maxRole !== this.#maxRole) {
      throw new SessionError('FORBIDDEN', 'only the first hello can set max_role', 'open a new WebSocket');
    }
    if (consistency != null || minLsn != null)
      this.#requests.consistency = parseConsistency(consistency, minLsn);
    this.#stopWatchingKey?.();
    this.#stopWatchingKey = this.#context.auth.watchKey(signed, (error) => this.#break(error));
    this.#requests.client = client;
    this.#watchExpiry(client);
    this.#status = 'greeted';
    this.#helloTimer.cancel();
    this.#send({ id: null, isOk: true }, this.#encoding.helloOk(this.#maxRole));
  }

  #refuseHello(error: unknown): void {
    if (this.#status === 'closed') return;
    noteIfBug(this.#context, error, 'a hello');
    const report = reportError(error);
    this.#context.observer?.onAct({
      client: null,
      from: this.#options.from,
      volumes: [this.#options.volume],
      act: 'hello',
      outcome: report.code,
    });
    this.#send({ id: null, isOk: false }, this.#encoding.helloError(report));
    this.#status = 'broken';
    this.#webSocket.close(
      report.code === 'UNAVAILABLE' ? TRY_AGAIN_LATER : 1008,
      closeReason(report.message),
    );
    this.#requests.endStreams();
  }

  #watchExpiry({ expiresAtMs }: Pick<AccessClient, 'expiresAtMs'>): void {
    this.#expiry?.cancel();
    if (expiresAtMs === null) return;
    const leftMs = expiresAtMs - this.#context.auth.nowMs();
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
    const concerned = this.#options.isFromProxy ? this.#requests.concernedBy(message.request) : null;
    this.#requests
      .perform(message.request, account)
      .then(({ answer, lsn }) => {
        this.#requests.noteSeen(lsn);
        const note = { id: requestId, isOk: true, holds: concerned?.holding(), lsn };
        this.#send(note, this.#encoding.responseOk(requestId, answer, lsn), account);
        this.#flow.requestEnds(bytes);
        memory?.release();
      })
      .catch((error: unknown) => {
        memory?.release();
        this.#failRequest(requestId, bytes, account, error, concerned);
      });
  }

  #failRequest(
    requestId: number,
    bytes: number,
    account: BufferAccount,
    error: unknown,
    concerned: ConcernedStream | null,
  ): void {
    try {
      account.release();
      if (error instanceof ProtocolError) throw error;
      noteIfBug(this.#context, error, 'a WebSocket request');
      const report = reportError(concerned?.isRepeated ? errorOfRepetition(error) : error);
      this.#send(
        { id: requestId, isOk: false, holds: concerned?.holding() },
        this.#encoding.responseError(requestId, report),
      );
    } catch (fatal) {
      this.#break(fatal);
    }
    this.#flow.requestEnds(bytes);
  }

  #send(note: Omit<ResponseNote, 'parts'>, message: Body, account?: BufferAccount): void {
    const { isFromProxy, place, volume } = this.#options;
    const parts = isFromProxy ? partsOf(message) : [message];
    if (isFromProxy) {
      const primary = place === null && this.#status === 'greeted' ? this.#context.primaryOf(volume) : null;
      const text = JSON.stringify({ ...note, parts: parts.length, primary: primary ?? undefined });
      this.#flow.send(this.#encoding.isBinary ? text : Buffer.from(text));
    }
    for (const [i, part] of parts.entries())
      this.#flow.send(part, i === parts.length - 1 ? account : undefined);
  }

  /** Closes the connection after a fatal error (invariant 2). */
  #break(error: unknown): void {
    if (this.#status === 'broken' || this.#status === 'closed') return;
    noteIfBug(this.#context, error, 'a WebSocket message');
    this.#status = 'broken';
    this.#webSocket.close(closeCodeOf(error), closeReason(reportError(error).message));
    this.#requests.endStreams();
  }

  #onClose(code: number): void {
    this.#status = 'closed';
    this.#helloTimer.cancel();
    this.#expiry?.cancel();
    this.#stopWatchingKey?.();
    this.#stopWatchingBinding?.();
    this.#flow.end();
    this.#requests.endStreams({ hasVanished: code === NO_CLOSE_FRAME });
    this.#options.onClosed();
  }
}

function closeCodeOf(error: unknown): number {
  if (error instanceof ProtocolError) return error.closeCode;
  if (error instanceof SessionError || isTidemarkError(error, 'UNAUTHORIZED')) return 1008;
  return isTidemarkError(error, 'UNAVAILABLE') ? TRY_AGAIN_LATER : 1011;
}
