/**
 * The gRPC server of a storage node: turns exchanges into numbered requests and carries the replies back. It
 * knows the protocol's shapes and nothing of its meaning.
 *
 * Invariants
 * 1. Every request handed over has an id of its own; it gets at most one reply; when its stream or client is
 *    gone first, `onAbandoned` says so, once, and a later reply is dropped.
 * 2. Replies on one stream leave in the order of `reply` calls.
 * 3. A message that is malformed ends its own exchange (INVALID_ARGUMENT), nothing else.
 * 4. A client that does not read its replies is not read from either: what is queued towards it stays bounded
 *    by what it had asked for.
 * 5. No stream is served whose client does not know the level that this node acts at, and none of its
 *    requests is handed over before the node acts at the client's (src/level). Calls of single methods are
 *    other people's: Tidemark's own processes make none.
 *
 * A stream is answered with headers at once: to the client that means "up".
 */
import {
  type handleBidiStreamingCall,
  type handleUnaryCall,
  Server,
  type ServerDuplexStream,
  type ServerUnaryCall,
  type sendUnaryData,
  type UntypedServiceImplementation,
} from '@grpc/grpc-js';
import { type ErrorCode, TidemarkError } from '../../base/errors.ts';
import type { ProcessLevel, Speaker } from '../../level/process-level.ts';
import { LevelGate, LevelTeller } from '../../level/stream-level.ts';
import { formatHostPort, parseHostPort } from '../../register/node-list.ts';
import type { StorageNodeMethod, StorageNodeMethods } from '../../messages/methods.ts';
import type { OlderProcess } from '../../messages/status.ts';
import { bind } from './bind.ts';
import { FLOW_CONTROL_WINDOW_BYTES, MAX_BODY_BYTES, SERVER_OPTIONS } from './channel-options.ts';
import { offerWindow } from './http2-server.ts';
import { headOf, speakerOf } from './speaker.ts';
import { statusOfError } from './statuses.ts';
import {
  CALLS_NAME,
  type CallRequest,
  type Decoded,
  isStreamMethod,
  methodDefinition,
  STORAGE_NODE_METHODS,
  storageNodeService,
  unaryMethodNamed,
  WIRE_METHODS,
} from './wire.ts';
import type { Tls } from '../tls/tls.ts';

const NO_BODY = new Uint8Array(0);

export type RequestId = number;
export type IncomingRequest = {
  [M in StorageNodeMethod]: { readonly method: M; readonly body: StorageNodeMethods[M]['request'] };
}[StorageNodeMethod];
export type OutgoingReply = {
  [M in StorageNodeMethod]: { readonly method: M; readonly body: StorageNodeMethods[M]['reply'] };
}[StorageNodeMethod];

export interface ServerHandlers {
  readonly onRequest: (id: RequestId, request: IncomingRequest) => void;
  readonly onAbandoned: (id: RequestId) => void;
}

interface Client extends Speaker {
  readonly host: string;
}

type WayBack = { send(id: RequestId, body: object): void };

export class StorageNodeServer {
  readonly #server = new Server(SERVER_OPTIONS);
  readonly #handlers: ServerHandlers;
  readonly #waysBack = new Map<RequestId, WayBack>();
  readonly #appendStreams = new Set<StreamExchange>();
  readonly #streams = new Map<StreamExchange, Client>();
  readonly #level: ProcessLevel;
  readonly #hearNoMore: () => void;
  #appendsPaused = false;
  #nextId = 1;
  #address = '';

  private constructor(handlers: ServerHandlers, level: ProcessLevel) {
    this.#handlers = handlers;
    this.#level = level;
    this.#hearNoMore = level.onRisen(() => this.#leaveOlder());
  }

  /** Listens on `host:port` (port 0: a free one). Rejects IN_USE or IO_ERROR. */
  static async listen(
    listen: string,
    handlers: ServerHandlers,
    level: ProcessLevel,
    tls: Tls | null = null,
  ): Promise<StorageNodeServer> {
    const { host } = parseHostPort(listen, { allowPortZero: true });
    const server = new StorageNodeServer(handlers, level);
    offerWindow(server.#server, FLOW_CONTROL_WINDOW_BYTES);
    server.#server.addService(storageNodeService(), server.#implementation());
    const port = await bind(server.#server, listen, tls);
    server.#address = formatHostPort({ host, port });
    return server;
  }

  /** host:port with the real port. */
  get address(): string {
    return this.#address;
  }

  /** Who has streams open, and knows less than this node does. */
  get olderProcesses(): readonly OlderProcess[] {
    const older = new Map<string, OlderProcess>();
    for (const { who, host, highest } of this.#streams.values()) {
      if (highest < this.#level.highest)
        older.set(`${who}@${host}`, { name: who, host, highestLevel: highest });
    }
    return [...older.values()];
  }

  reply(id: RequestId, reply: OutgoingReply): void {
    const wayBack = this.#waysBack.get(id);
    if (wayBack === undefined) return;
    this.#waysBack.delete(id);
    wayBack.send(id, reply.body);
  }

  /** Stops reading appends (HTTP/2 flow control then reaches the writers); all else goes on. */
  pauseAppends(): void {
    this.#appendsPaused = true;
    for (const stream of this.#appendStreams) stream.updateFlow();
  }

  resumeAppends(): void {
    this.#appendsPaused = false;
    for (const stream of this.#appendStreams) stream.updateFlow();
  }

  /**
   * Ends everything: streams are closed, requests not yet answered are abandoned (without a call of
   * `onAbandoned`).
   */
  async close(): Promise<void> {
    this.#hearNoMore();
    this.#waysBack.clear();
    this.#server.forceShutdown();
  }

  #implementation(): UntypedServiceImplementation {
    const implementation: UntypedServiceImplementation = {};
    for (const method of STORAGE_NODE_METHODS) {
      implementation[WIRE_METHODS[method].name] = isStreamMethod(method)
        ? this.#streamHandler(method)
        : this.#unaryHandler(method);
    }
    implementation[CALLS_NAME] = this.#callsHandler();
    return implementation;
  }

  #unaryHandler(method: StorageNodeMethod): handleUnaryCall<Decoded, object> {
    return (call: ServerUnaryCall<Decoded, object>, callback: sendUnaryData<object>) => {
      if (call.request instanceof TidemarkError) {
        callback(statusOfError(call.request));
        return;
      }
      const id = this.#nextId++;
      this.#waysBack.set(id, { send: (_, body) => callback(null, body) });
      call.on('cancelled', () => this.#abandon(id));
      this.#handlers.onRequest(id, { method, body: call.request } as IncomingRequest);
    };
  }

  #streamHandler(method: StorageNodeMethod): handleBidiStreamingCall<Decoded, object> {
    return (call) => {
      const exchange = new StreamExchange(
        call,
        this.#level,
        () => method === 'append' && this.#appendsPaused,
      );
      if (method === 'append') this.#appendStreams.add(exchange);
      this.#serve(call, exchange, (message) => {
        const id = this.#nextId++;
        exchange.expect(id);
        this.#waysBack.set(id, exchange);
        this.#handlers.onRequest(id, { method, body: message } as IncomingRequest);
      });
    };
  }

  /** Unary methods, many at a time: see client-calls.ts. */
  #callsHandler(): handleBidiStreamingCall<Decoded, object> {
    return (call) => {
      const exchange = new StreamExchange(call, this.#level, () => false);
      /** By the caller's ids. */
      const open = new Map<number, RequestId>();
      this.#serve(call, exchange, (message) => {
        const request = message as CallRequest;
        if (request.method !== '') {
          this.#onCall(exchange, open, request);
          return;
        }
        const id = open.get(request.id);
        if (id === undefined) return;
        open.delete(request.id);
        exchange.forget(id);
        this.#abandon(id);
      });
    };
  }

  #onCall(
    exchange: StreamExchange,
    open: Map<number, RequestId>,
    { id: callId, method: name, body }: CallRequest,
  ): void {
    const refuse = (code: ErrorCode, message: string): void =>
      exchange.write({ id: callId, body: NO_BODY, refusal: { code, message, promised: null } });
    const method = unaryMethodNamed(name);
    if (method === null) {
      refuse('UNSUPPORTED', `there is no method ${name.slice(0, 100)}`);
      return;
    }
    const { requestDeserialize, responseSerialize } = methodDefinition(method);
    const request = requestDeserialize(body as Buffer);
    if (request instanceof TidemarkError) {
      refuse(request.code, request.message);
      return;
    }
    const id = this.#nextId++;
    open.set(callId, id);
    exchange.expect(id);
    const send = (_: RequestId, reply: object): void => {
      open.delete(callId);
      exchange.forget(id);
      const bytes = responseSerialize(reply);
      // It would end the stream, and with it every other call.
      if (bytes.length > MAX_BODY_BYTES)
        refuse('TOO_LARGE', `the answer to ${name} has ${bytes.length} bytes`);
      else exchange.write({ id: callId, body: bytes, refusal: null });
    };
    this.#waysBack.set(id, { send });
    this.#handlers.onRequest(id, { method, body: request } as IncomingRequest);
  }

  /** Hands a stream's messages on until it ends, however it does. */
  #serve(
    call: ServerDuplexStream<Decoded, object>,
    exchange: StreamExchange,
    onMessage: (message: object) => void,
  ): void {
    const client = { ...speakerOf(call.metadata, ''), host: hostOf(call.getPeer()) };
    const why = this.#level.whyNotWith(client);
    if (why !== null) {
      exchange.fail(why);
      return;
    }
    this.#streams.set(exchange, client);
    const end = (): void => {
      this.#streams.delete(exchange);
      this.#appendStreams.delete(exchange);
      for (const id of exchange.takeUnanswered()) this.#abandon(id);
    };
    const fail = (error: TidemarkError): void => {
      exchange.fail(error);
      end();
    };
    const gate = new LevelGate<Decoded>(
      this.#level,
      (message) => {
        if (exchange.isOver) return;
        if (message instanceof TidemarkError) fail(message);
        else onMessage(message);
      },
      (cause) => fail(cause as TidemarkError),
    );
    call.on('data', (message: Decoded) => gate.take(message));
    call.on('end', () => {
      exchange.finish();
      end();
    });
    call.on('cancelled', end);
    call.on('error', end);
    call.on('close', end);
    call.sendMetadata(headOf(this.#level));
    exchange.updateFlow();
  }

  /** This node acts at a higher level. */
  #leaveOlder(): void {
    for (const [exchange, client] of this.#streams) {
      const why = this.#level.whyNotWith(client);
      if (why !== null) exchange.fail(why);
    }
  }

  #abandon(id: RequestId): void {
    if (this.#waysBack.delete(id)) this.#handlers.onAbandoned(id);
  }
}

/** One open stream: what is unanswered on it, and whether it may be read from now. */
class StreamExchange implements WayBack {
  readonly #call: ServerDuplexStream<Decoded, object>;
  readonly #teller: LevelTeller;
  readonly #isHeld: () => boolean;
  readonly #unanswered = new Set<RequestId>();
  #isOver = false;
  #isClogged = false;

  constructor(call: ServerDuplexStream<Decoded, object>, level: ProcessLevel, isHeld: () => boolean) {
    this.#call = call;
    this.#teller = new LevelTeller(level);
    this.#isHeld = isHeld;
    call.on('drain', () => {
      this.#isClogged = false;
      this.updateFlow();
    });
  }

  get isOver(): boolean {
    return this.#isOver;
  }

  expect(id: RequestId): void {
    this.#unanswered.add(id);
  }

  forget(id: RequestId): void {
    this.#unanswered.delete(id);
  }

  send(id: RequestId, body: object): void {
    this.forget(id);
    this.write(body);
  }

  write(body: object): void {
    if (this.#isOver) return;
    if (this.#call.write(this.#teller.levelled(body)) || this.#isClogged) return;
    this.#isClogged = true;
    this.updateFlow();
  }

  updateFlow(): void {
    if (this.#isOver) return;
    const hold = this.#isClogged || this.#isHeld();
    if (hold && !this.#call.isPaused()) this.#call.pause();
    if (!hold && this.#call.isPaused()) this.#call.resume();
  }

  takeUnanswered(): readonly RequestId[] {
    this.#isOver = true;
    const ids = [...this.#unanswered];
    this.#unanswered.clear();
    return ids;
  }

  finish(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#call.end();
  }

  fail(error: TidemarkError): void {
    this.#isOver = true;
    this.#call.emit('error', statusOfError(error));
  }
}

/** Of `127.0.0.1:50312` or `[::1]:50312`, as gRPC names a peer. */
function hostOf(peer: string): string {
  return peer.replace(/:\d+$/, '');
}
