/**
 * Multiplexes unary calls to one storage node over a single stream. A separate gRPC call makes both sides
 * handle headers, trailers and a deadline. A message on an open stream was measured at a quarter of that
 * cost, which matters because register traffic consists only of small messages. The calls of one iteration of the
 * event loop share a message (bundles.ts).
 *
 * Invariants
 * 1. Every call ends with its reply, its deadline or the loss of the stream.
 * 2. Nothing is sent twice. If the stream is lost, a call may or may not have arrived. The next call opens a
 *    new stream.
 * 3. A stream that does not come up in time is cancelled, with everything written to it. A frozen peer
 *    accepts connections but reads nothing, and must not wake up to a backlog of abandoned calls.
 * 4. Nothing is sent until the node has announced support for this process's level (src/level).
 */
import { type ClientDuplexStream, type Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { TidemarkError } from '../../base/errors.ts';
import { type ProcessLevel, type StreamPeer, storageNodeName } from '../../level/process-level.ts';
import { LevelGate, LevelAnnouncer } from '../../level/stream-level.ts';
import type { NodeId } from '../../log/lsn.ts';
import type { UnaryMethod } from '../../messages/methods.ts';
import { freeNow } from '../garbage.ts';
import { Bundler, MAX_BUNDLED_BYTES, unbundle } from './bundles.ts';
import type { NodeChannel } from './channel.ts';
import { MAX_BODY_BYTES } from './channel-options.ts';
import { headOf, streamPeerOf } from './handshake.ts';
import { errorOfStatus, statusOfError } from './statuses.ts';
import {
  type CallReply,
  type CallRequest,
  callsDefinition,
  type Decoded,
  methodDefinition,
  WIRE_METHODS,
} from './wire.ts';

const NO_BODY = new Uint8Array(0);

interface CallStream {
  readonly call: ClientDuplexStream<object, Decoded>;
  readonly write: (request: object) => void;
  readonly bundler: Bundler;
  /** The node at the other end, or null until the stream is up. */
  node: StreamPeer | null;
  /** The requests that wait for the stream to come up. */
  readonly unsent: CallRequest[];
  /** When the first call since the last reply was sent, or null if there is none. */
  silentSinceMs: number | null;
}

interface Waiting {
  readonly method: UnaryMethod;
  readonly resolve: (reply: Decoded) => void;
  readonly reject: (error: TidemarkError) => void;
  readonly deadline: NodeJS.Timeout;
}

export class GrpcClientCalls {
  readonly #channel: NodeChannel;
  readonly #nodeId: NodeId;
  readonly #level: ProcessLevel;
  readonly #waiting = new Map<number, Waiting>();
  #stream: CallStream | null = null;
  /** The connect timeout. It runs until the stream is up. */
  #watchdog: NodeJS.Timeout | undefined;
  #lastId = 0;

  constructor(channel: NodeChannel, nodeId: NodeId, level: ProcessLevel) {
    this.#channel = channel;
    this.#nodeId = nodeId;
    this.#level = level;
  }

  /** Resolves to the reply, or to an error that says why the reply is malformed. */
  call(method: UnaryMethod, request: object, timeoutMs: number): Promise<Decoded> {
    const body = serialized(method, request);
    if (body.length > MAX_BODY_BYTES) {
      const details = `a request of ${body.length} bytes exceeds the message size limit`;
      return Promise.reject(errorOfStatus(this.#nodeId, { code: status.RESOURCE_EXHAUSTED, details }));
    }
    this.#lastId += 1;
    const id = this.#lastId;
    return new Promise((resolve, reject) => {
      const deadline = setTimeout(() => this.#giveUp(id, timeoutMs), timeoutMs);
      this.#waiting.set(id, { method, resolve, reject, deadline });
      this.#send({ id, method: WIRE_METHODS[method].name, body });
    });
  }

  /** Drops the stream if the node does not support this process's new level. */
  onLevelRisen(): void {
    if (this.#stream !== null) this.#leaveIfOlder(this.#stream);
  }

  close(): void {
    if (this.#stream !== null)
      this.#giveUpOn(this.#stream, { code: status.CANCELLED, details: 'the client was closed' });
  }

  #send(request: CallRequest): void {
    this.#stream ??= this.#open();
    const stream = this.#stream;
    if (request.method !== '') stream.silentSinceMs ??= performance.now();
    if (stream.node === null) stream.unsent.push(request);
    else if (request.body.length <= MAX_BUNDLED_BYTES) stream.bundler.add(request);
    else {
      stream.bundler.flush();
      stream.write(request);
    }
  }

  #open(): CallStream {
    const { path, requestSerialize, responseDeserialize } = callsDefinition();
    const call = this.#channel.client.makeBidiStreamRequest<object, Decoded>(
      path,
      freeingLarge(requestSerialize),
      responseDeserialize,
      headOf(this.#level),
    );
    const announcer = new LevelAnnouncer(this.#level);
    const write = (request: object): void => {
      if (this.#stream === stream) call.write(announcer.levelled(request));
    };
    const bundler = new Bundler({ serialize: requestSerialize, write, schedule: setImmediate });
    const stream: CallStream = { call, write, bundler, node: null, unsent: [], silentSinceMs: null };
    const gate = new LevelGate<Decoded>(
      this.#level,
      (reply) => {
        for (const one of unbundle(reply, responseDeserialize)) this.#onReply(stream, one);
      },
      (why) => this.#giveUpOn(stream, statusOfError(why as TidemarkError)),
    );
    this.#watchdog = setTimeout(
      () => this.#giveUpOn(stream, { code: status.UNAVAILABLE, details: 'it does not respond' }),
      this.#channel.connectTimeoutMs,
    );
    // The server sends headers at once.
    call.on('metadata', (metadata: Metadata) => this.#onUp(stream, metadata));
    call.on('data', (reply: Decoded) => gate.take(reply));
    call.on('error', (error: Error) => this.#onLost(stream, error as ServiceError));
    call.on('end', () =>
      this.#onLost(stream, { code: status.UNAVAILABLE, details: 'it closed the connection' }),
    );
    return stream;
  }

  #onUp(stream: CallStream, metadata: Metadata): void {
    if (this.#stream !== stream) return;
    clearTimeout(this.#watchdog);
    stream.node = streamPeerOf(metadata, storageNodeName(this.#nodeId));
    const wrongNode = this.#channel.rejectOtherNode(stream.node, this.#level);
    if (wrongNode !== null) {
      this.#giveUpOn(stream, wrongNode);
      return;
    }
    if (this.#leaveIfOlder(stream)) return;
    for (const request of stream.unsent.splice(0)) this.#send(request);
  }

  #leaveIfOlder(stream: CallStream): boolean {
    const why = stream.node === null ? null : this.#level.whyIncompatible(stream.node);
    if (why !== null) this.#giveUpOn(stream, statusOfError(why));
    return why !== null;
  }

  #onReply(stream: CallStream, reply: Decoded): void {
    if (this.#stream !== stream) return;
    stream.silentSinceMs = null;
    if (reply instanceof TidemarkError) {
      this.#giveUpOn(stream, { code: status.INTERNAL, details: reply.message });
      return;
    }
    const { id, body, refusal } = reply as CallReply;
    const waiting = this.#take(id);
    if (waiting === null) return;
    if (refusal === null)
      waiting.resolve(methodDefinition(waiting.method).responseDeserialize(body as Buffer));
    else waiting.reject(new TidemarkError(refusal.code, `storage node ${this.#nodeId}: ${refusal.message}`));
  }

  #giveUpOn(stream: CallStream, reason: Partial<ServiceError> | TidemarkError): void {
    this.#onLost(stream, reason);
    stream.call.cancel();
  }

  #onLost(stream: CallStream, reason: Partial<ServiceError> | TidemarkError): void {
    if (this.#stream !== stream) return;
    this.#stream = null;
    clearTimeout(this.#watchdog);
    for (const id of [...this.#waiting.keys()])
      this.#take(id)?.reject(reason instanceof TidemarkError ? reason : errorOfStatus(this.#nodeId, reason));
  }

  #giveUp(id: number, timeoutMs: number): void {
    const details = `no response within ${timeoutMs} ms`;
    this.#take(id)?.reject(errorOfStatus(this.#nodeId, { code: status.DEADLINE_EXCEEDED, details }));
    const silentSinceMs = this.#stream?.silentSinceMs ?? null;
    this.#send({ id, method: '', body: NO_BODY });
    if (silentSinceMs !== null) this.#channel.onSilence(performance.now() - silentSinceMs);
  }

  #take(id: number): Waiting | null {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return null;
    this.#waiting.delete(id);
    clearTimeout(waiting.deadline);
    return waiting;
  }
}

/**
 * A stream serializes a message only when gRPC has copied the previous one into a frame, so that one can be freed. Otherwise
 * the dead copies of an import would cause a full collection for every few megabytes.
 */
function freeingLarge(serialize: (message: object) => Buffer): (message: object) => Buffer {
  let previous: Buffer | null = null;
  return (message) => {
    if (previous !== null) freeNow(previous.buffer as ArrayBuffer);
    const bytes = serialize(message);
    previous = bytes.length > MAX_BUNDLED_BYTES && bytes.length === bytes.buffer.byteLength ? bytes : null;
    return bytes;
  };
}

/** Caches the encoding of large requests that are sent unchanged to six nodes. */
const SHARED_BODIES = new WeakMap<object, Buffer>();

function serialized(method: UnaryMethod, request: object): Buffer {
  const { requestSerialize } = methodDefinition(method);
  if (method !== 'loadPages') return requestSerialize(request);
  const known = SHARED_BODIES.get(request);
  if (known !== undefined) return known;
  const body = requestSerialize(request);
  SHARED_BODIES.set(request, body);
  return body;
}
