/**
 * Implements `StorageNodeClient` (src/messages/transport.ts) over gRPC, with two connections per node. Pages
 * and pulled records use their own, so that bulk traffic never delays acknowledgements, heartbeats or
 * registers.
 *
 * The client never retries. A malformed reply fails with CORRUPT and never reaches the caller.
 */
import { assert } from '../../base/assert.ts';
import { TidemarkError } from '../../base/errors.ts';
import { ProcessLevel, toolName } from '../../level/process-level.ts';
import type { ClientStream, StorageNodeClient, StreamHandlers } from '../../messages/transport.ts';
import type { NodeId } from '../../log/lsn.ts';
import type {
  StorageNodeMethod,
  StorageNodeMethods,
  StreamMethod,
  UnaryMethod,
} from '../../messages/methods.ts';
import { noteMaintenance } from '../guest.ts';
import { type ChannelTarget, NodeChannel } from './channel.ts';
import { GrpcClientCalls } from './client-calls.ts';
import { GrpcClientStream } from './client-stream.ts';
import type { Tls } from '../tls/tls.ts';
import { DEFAULT_DEADLINES, type Deadlines } from '../../base/deadlines.ts';

const BULK_METHODS: ReadonlySet<StorageNodeMethod> = new Set([
  'readPages',
  'pullRecords',
  'pullPages',
  'loadPages',
]);

interface Connection {
  readonly channel: NodeChannel;
  readonly calls: GrpcClientCalls;
}

export class GrpcStorageNodeClient implements StorageNodeClient {
  readonly nodeId: NodeId;
  readonly #node: ChannelTarget;
  readonly #tls: Tls | null;
  readonly #deadlines: Deadlines;
  readonly #prompt: Connection;
  /** The bulk connection is created on first use, because admin commands never need it. */
  #bulk: Connection | null = null;
  readonly #streams = new Set<{ close(): void; onLevelRisen(): void }>();
  readonly #level: ProcessLevel;
  readonly #stopListening: () => void;
  #isClosed = false;

  /**
   * The client connects on first use and reconnects after every loss. `level` is the calling process's level;
   * a read-only tool can omit it. The factor of `deadlines` multiplies the timeout of every call.
   */
  constructor(
    node: ChannelTarget,
    level: ProcessLevel = new ProcessLevel({ who: toolName(process.pid) }),
    tls: Tls | null = null,
    deadlines: Deadlines = DEFAULT_DEADLINES,
  ) {
    this.nodeId = node.nodeId ?? (node.address as NodeId);
    this.#node = node;
    this.#level = level;
    this.#tls = tls;
    this.#deadlines = deadlines;
    noteMaintenance(node.address);
    this.#stopListening = level.onRisen(() => this.#onLevelRisen());
    this.#prompt = this.#connect();
  }

  async call<M extends UnaryMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    options: { readonly timeoutMs: number },
  ): Promise<StorageNodeMethods[M]['reply']> {
    if (this.#isClosed) throw this.#closedError();
    const timeoutMs = options.timeoutMs * this.#deadlines.factor;
    const reply = await this.#connection(method).calls.call(method, request, timeoutMs);
    if (reply instanceof TidemarkError) throw this.#malformed(method, reply);
    return reply as StorageNodeMethods[M]['reply'];
  }

  openStream<M extends StreamMethod>(method: M, handlers: StreamHandlers<M>): ClientStream<M> {
    assert(!this.#isClosed, `openStream on the closed client of ${this.nodeId}`);
    const stream = new GrpcClientStream(
      this.#connection(method).channel,
      this.nodeId,
      this.#level,
      method,
      handlers,
    );
    this.#streams.add(stream);
    return stream;
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stopListening();
    for (const stream of this.#streams) stream.close();
    for (const connection of [this.#prompt, this.#bulk]) {
      connection?.calls.close();
      connection?.channel.close();
    }
  }

  #onLevelRisen(): void {
    for (const stream of this.#streams) stream.onLevelRisen();
    for (const connection of [this.#prompt, this.#bulk]) connection?.calls.onLevelRisen();
  }

  #connection(method: StorageNodeMethod): Connection {
    if (!BULK_METHODS.has(method)) return this.#prompt;
    this.#bulk ??= this.#connect();
    return this.#bulk;
  }

  #connect(): Connection {
    const channel = new NodeChannel(this.#node, this.#tls, this.#deadlines);
    return { channel, calls: new GrpcClientCalls(channel, this.nodeId, this.#level) };
  }

  #closedError(): TidemarkError {
    return new TidemarkError('UNAVAILABLE', `the client of storage node ${this.nodeId} is closed`);
  }

  #malformed(method: UnaryMethod, cause: TidemarkError): TidemarkError {
    return new TidemarkError(
      'CORRUPT',
      `storage node ${this.nodeId} responded to ${method} with a malformed message`,
      {
        cause,
      },
    );
  }
}
