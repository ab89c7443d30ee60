/**
 * Keeps a client's WebSocket open while the compute nodes behind it change. One node takes the client's new work. The
 * socket to an earlier one stays open for the streams that need it (socket-streams.ts).
 */
import type { Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { Logger } from '../../../src/adapters/logger.ts';
import { KIB } from '../../../src/base/limits.ts';
import { outcomeLostWithNode } from '../../../compute-node/engine/outcome.ts';
import { JSON_ENCODING } from '../../../compute-node/server/hrana/json-encoding.ts';
import type { JsonObject } from '../../../compute-node/server/hrana/json-read.ts';
import { PROTOBUF_ENCODING } from '../../../compute-node/server/hrana/protobuf/encoding.ts';
import { closeReason, ProtocolError } from '../../../compute-node/server/hrana/protocol-error.ts';
import { DEFAULT_HRANA_LIMITS } from '../../../compute-node/server/transport/limits.ts';
import { reportError } from '../../../compute-node/session/errors.ts';
import type { Buffers } from './buffers.ts';
import type { Passed } from './client-request.ts';
import { MAX_LOSSES, MAX_WAIT_MS, noComputeNode, type ProxyCluster } from './cluster.ts';
import type { NodeLink } from './node-link.ts';
import { gather, NodeSocket, type ResponsePart } from './node-socket.ts';
import { notePassing } from './small-heap.ts';
import { SocketStreams } from './socket-streams.ts';

/** A socket may always have this much pending or unsent, so that every client makes progress. */
const ASSURED_BYTES = 64 * KIB;
const GOING_AWAY = 1001;
const NO_CLOSE_FRAME = 1006;
const TRY_AGAIN_LATER = 1013;

interface SocketRelayOptions {
  readonly cluster: ProxyCluster;
  readonly buffers: Buffers;
  readonly logger: Logger;
  readonly passed: Passed;
  readonly client: WebSocket;
  /** The socket under `client`. */
  readonly socket: Socket;
}

/** Waits for a node that accepts the socket. Rejects with UNAVAILABLE, and as `NodeSocket.open` does. */
export async function openNodeSocket(
  cluster: ProxyCluster,
  passed: Passed,
  protocols: readonly string[],
  isWanted: () => boolean,
  primary?: string,
): Promise<NodeSocket> {
  const tried = new Set<NodeLink>();
  for (const untilMs = performance.now() + MAX_WAIT_MS; isWanted() && performance.now() < untilMs;) {
    const link = cluster.choose(passed.key, tried, primary);
    if (link === null || link.state === 'stopping') {
      await cluster.nextChange();
      tried.clear();
    } else {
      const socket = await NodeSocket.open(link, passed, protocols);
      if (socket !== null) return socket;
      tried.add(link);
    }
  }
  throw noComputeNode();
}

export class SocketRelay {
  readonly #options: SocketRelayOptions;
  readonly #isBinary: boolean;
  /** Another node would resolve a point in time such as `main@-5m` again, so such a socket ends with its node. */
  readonly #isPinned: boolean;
  readonly #streams = new SocketStreams();
  readonly #sockets = new Set<NodeSocket>();
  #current: NodeSocket | null = null;
  #isConnecting = false;
  /** Sockets with one key can have different volumes, if their tokens choose them. */
  #primary: string | undefined;
  /** The socket whose response has partly reached the client. Until its end, the events of the others are postponed. */
  #speaker: NodeSocket | null = null;
  readonly #postponed: (() => void)[] = [];
  /** The hello for a new node, the number of the client's hellos, and the number of those that have a response. */
  #hello: { readonly message: JsonObject; readonly data: Buffer } | null = null;
  #hellos = 0;
  #answeredHellos = 0;
  #countedBytes = 0;
  #isEnded = false;

  constructor(options: SocketRelayOptions, first: NodeSocket) {
    const { client, cluster, passed, socket } = options;
    this.#options = options;
    this.#isBinary = first.isBinary;
    this.#isPinned = /^[^?]*(?:@|%40)/.test(passed.target);
    this.#adopt(first);
    cluster.listeners.add(this.#advance);
    client.on(
      'message',
      this.#guarded((data: Buffer, isBinary: boolean) => this.#onClientMessage(data, isBinary)),
    );
    // A node's ping must reach the client: its pong shows that the client's earlier messages have arrived.
    client.on('pong', () => this.#eachSocket((webSocket) => webSocket.pong()));
    client.on('error', () => undefined);
    client.on('close', (code) => this.#onClientClosed(code));
    socket.on('drain', () => {
      this.#eachSocket((webSocket) => webSocket.resume());
      this.#advance();
    });
  }

  /** Closes the socket once the client has nothing to lose with it. */
  closeIfIdle(): void {
    if (this.#streams.isIdle) this.close();
  }

  close(): void {
    this.#end(GOING_AWAY, 'the proxy is stopping');
  }

  get #encoding(): typeof JSON_ENCODING | typeof PROTOBUF_ENCODING {
    return this.#isBinary ? PROTOBUF_ENCODING : JSON_ENCODING;
  }

  /** A bug in the handling of one client must not end the process, which serves all others. */
  #guarded<Args extends unknown[]>(handle: (...args: Args) => void): (...args: Args) => void {
    return (...args) => {
      try {
        handle(...args);
      } catch (error) {
        this.#options.logger.log('error', 'a WebSocket failed because of a bug', { error });
        this.#options.client.terminate();
        this.#onClientClosed(NO_CLOSE_FRAME);
      }
    };
  }

  #onClientMessage(data: Buffer, isBinary: boolean): void {
    notePassing(data);
    if (this.#isEnded) return;
    try {
      if (isBinary !== this.#isBinary)
        throw new ProtocolError('the kind of frame does not match the subprotocol', 1003);
      const message = this.#encoding.readMessage(data);
      if (message.type === 'hello') this.#onHello(message, data);
      else if (message.type !== 'request') throw new ProtocolError('the message has no valid type', 1007);
      else if (this.#hello === null) throw new ProtocolError('a request was received before hello');
      else this.#streams.add(message, data);
    } catch (error) {
      if (error instanceof ProtocolError) this.#end(error.closeCode, error.message);
      else this.#end(1007, 'the message cannot be decoded');
    }
    this.#advance();
  }

  /** A later hello brings a new token. The first one's `max_role` and consistency must still reach the next node. */
  #onHello(given: JsonObject, data: Buffer): void {
    const earlier = this.#isBinary ? undefined : this.#hello?.message;
    const set = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== null));
    const message = earlier ? { ...earlier, ...set, jwt: given.jwt, max_role: earlier.max_role } : given;
    this.#hello = { message, data: earlier ? Buffer.from(JSON.stringify(message)) : data };
    this.#hellos += 1;
    for (const socket of this.#sockets) this.#greet(socket, data);
  }

  #greet(socket: NodeSocket, hello: Buffer): void {
    socket.hellos.push(this.#hellos);
    socket.send(hello);
  }

  #adopt(socket: NodeSocket): void {
    const { client } = this.#options;
    this.#sockets.add(socket);
    this.#current = socket;
    socket.webSocket.on('message', this.#guarded(socket.reader((part) => this.#onResponse(part))));
    socket.webSocket.on('ping', () => (client.isPaused ? socket.webSocket.pong() : client.ping()));
    socket.webSocket.once(
      'close',
      this.#guarded((code: number, reason: Buffer) => this.#onNodeClosed(socket, code, reason.toString())),
    );
    if (this.#hello !== null) this.#greet(socket, this.#hello.data);
  }

  #onResponse(part: ResponsePart): void {
    const { from, note, data, isLast } = part;
    if (this.#isEnded) return;
    if (this.#speaker !== null && this.#speaker !== from) {
      this.#postponed.push(() => this.#onResponse(part));
      from.webSocket.pause();
      return;
    }
    if (note.id === null) this.#onHelloResponse(part);
    else this.#reply(data, isLast);
    if (this.#options.socket.writableNeedDrain) from.webSocket.pause();
    this.#speaker = isLast ? null : from;
    if (!isLast) return;
    this.#primary = note.primary ?? this.#primary;
    if (note.primary !== undefined) this.#options.cluster.notePrimary(this.#options.passed.key, note.primary);
    this.#streams.onResponse(from, note);
    if (this.#postponed.length > 0) this.#eachSocket((webSocket) => webSocket.resume());
    for (const event of this.#postponed.splice(0)) event();
    this.#advance();
  }

  /** After a refusal the node closes its socket, which ends the client's too. */
  #onHelloResponse({ from, note, data }: ResponsePart): void {
    const number = from.hellos.shift() ?? 0;
    const jwt = this.#hello?.message.jwt;
    if (note.isOk && number === this.#hellos && typeof jwt === 'string')
      this.#options.cluster.noteToken(`Bearer ${jwt}`);
    for (; this.#answeredHellos < number; this.#answeredHellos += 1) this.#reply(data);
  }

  #reply(data: string | Uint8Array, isLast = true): void {
    gather(this.#options.socket);
    this.#options.client.send(data, { binary: this.#isBinary, fin: isLast });
  }

  #onNodeClosed(socket: NodeSocket, code: number, reason: string): void {
    if (this.#speaker !== null && this.#speaker !== socket) {
      this.#postponed.push(() => this.#onNodeClosed(socket, code, reason));
      return;
    }
    if (!this.#sockets.delete(socket)) return;
    if (this.#current === socket) this.#current = null;
    const losses = this.#streams.onLost(socket);
    // Any other code is the node's verdict on the client.
    if (code !== GOING_AWAY && code !== NO_CLOSE_FRAME) this.#end(code, reason);
    else if (this.#isPinned || this.#speaker === socket || losses >= MAX_LOSSES) this.#fail(noComputeNode());
    else this.#advance();
  }

  /** The one decision after every event: where new work goes, what is sent, and which sockets are closed or read. */
  readonly #advance = this.#guarded((): void => {
    if (this.#isEnded) return;
    const { client } = this.#options;
    const streams = this.#streams;
    if (this.#current !== null && !this.#mayStayAt(this.#current)) this.#current = null;
    if (streams.hasUnsent) streams.send(this.#current);
    if (this.#current === null && (streams.hasUnsent || this.#answeredHellos < this.#hellos))
      void this.#connect();
    for (const socket of this.#sockets) {
      if (socket === this.#current || !socket.isOpen || !streams.canSpare(socket)) continue;
      this.#sockets.delete(socket);
      socket.webSocket.close();
    }
    this.#count(streams.bytes + client.bufferedAmount);
    if (this.#hasTooMuch) client.pause();
    else if (client.isPaused) client.resume();
  });

  /** An unread message may be the COMMIT that the pending requests wait for, so a compute node's limits apply then. */
  get #hasTooMuch(): boolean {
    const { buffers } = this.#options;
    if (!buffers.isFull || this.#countedBytes <= ASSURED_BYTES) return false;
    const { maxOutstandingRequestBytes, maxBufferedRequestBytes } = DEFAULT_HRANA_LIMITS;
    const hasRoom =
      this.#countedBytes < maxOutstandingRequestBytes && buffers.bytes < maxBufferedRequestBytes;
    return !hasRoom || !this.#streams.awaitsClient;
  }

  #mayStayAt({ link, isOpen }: NodeSocket): boolean {
    const { cluster, passed } = this.#options;
    if (this.#isPinned) return true;
    if (!isOpen || link.state === 'stopping') return false;
    return cluster.isAsGoodAsAny(link, passed.key, this.#primary);
  }

  async #connect(): Promise<void> {
    if (this.#isConnecting) return;
    const { cluster, passed, client } = this.#options;
    this.#isConnecting = true;
    try {
      const protocols = client.protocol === '' ? [] : [client.protocol];
      const socket = await openNodeSocket(cluster, passed, protocols, () => !this.#isEnded, this.#primary);
      if (this.#isEnded) return socket.webSocket.close();
      this.#adopt(socket);
      // Whatever has changed meanwhile, this node takes what has waited for it.
      this.#streams.send(socket);
    } catch {
      this.#guarded(() => this.#fail(noComputeNode()))();
    }
    this.#isConnecting = false;
    this.#advance();
  }

  /** Answers every request, and closes the socket so that no stream continues without one of its requests. */
  #fail(error: Error): void {
    const answerable = this.#speaker === null && !this.#isEnded ? this.#streams.requests.values() : [];
    for (const { id, at, repetition, type } of answerable) {
      const mayHaveRun = at !== null || repetition !== null || type === 'fetch_cursor';
      this.#reply(this.#encoding.responseError(id, reportError(mayHaveRun ? outcomeLostWithNode() : error)));
    }
    this.#end(TRY_AGAIN_LATER, 'the compute node of this connection is gone');
  }

  #end(code: number, reason: string): void {
    const { client } = this.#options;
    if (client.readyState === WebSocket.OPEN)
      client.close(code === 1005 ? undefined : code, closeReason(reason));
    client.resume();
    this.#onClientClosed(code);
  }

  /** A node finishes the requests of closed streams, unless their client has vanished. */
  #onClientClosed(code: number): void {
    this.#isEnded = true;
    this.#options.cluster.listeners.delete(this.#advance);
    this.#count(0);
    this.#eachSocket((webSocket) => {
      webSocket.resume();
      if (code === NO_CLOSE_FRAME) webSocket.terminate();
      else webSocket.close();
    });
    this.#sockets.clear();
  }

  #count(bytes: number): void {
    this.#options.buffers.bytes += bytes - this.#countedBytes;
    this.#countedBytes = bytes;
  }

  #eachSocket(act: (webSocket: WebSocket) => void): void {
    for (const { webSocket } of this.#sockets) act(webSocket);
  }
}
