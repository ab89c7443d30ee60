/**
 * `StorageNodeClient` over the simulated network. Unary calls may be lost in either direction, duplicated,
 * reordered, or delivered long after the caller timed out. Streams (stream.ts) keep their order or break.
 */
import type { IncomingRequest, OutgoingReply } from '../../../src/adapters/grpc/server.ts';
import { TidemarkError } from '../../../src/base/errors.ts';
import type { ClientStream, StorageNodeClient, StreamHandlers } from '../../../src/messages/transport.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeMethods, StreamMethod, UnaryMethod } from '../../../src/messages/methods.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { Incarnation } from './event-queue.ts';
import type { Links } from './links.ts';
import type { SimProcess } from './process.ts';
import type { SimServer } from './server.ts';
import { SimStream } from './stream.ts';

/** A storage node as seen from outside. */
export interface Host {
  readonly process: SimProcess;
  /** Null while the node is not listening. */
  readonly server: SimServer | null;
}

/** Connects to the node's address. In a run without this, a node's id leads to its machine. */
export type Dial = (node: ClusterNode, caller: SimProcess) => StorageNodeClient;

/** Observes every message before its delivery, and may inject a fault first. */
export type Tap = (from: string, to: string, method: string, phase: 'request' | 'reply') => void;

/** The time until a connection to a process that is down is refused. */
const REFUSED_AFTER_MS = 0.5;

export class SimClient implements StorageNodeClient {
  readonly nodeId: NodeId;
  readonly #caller: SimProcess;
  /** The caller's incarnation when it created this client. */
  readonly #incarnation: Incarnation | null;
  readonly #host: () => Host;
  readonly #links: Links;
  readonly #tap: Tap;
  readonly #streams = new Set<{ close(): void }>();
  #isClosed = false;

  constructor(options: {
    readonly nodeId: NodeId;
    readonly caller: SimProcess;
    /** Resolves the address, for each call and each connection. */
    readonly host: () => Host;
    readonly links: Links;
    readonly tap: Tap;
  }) {
    this.nodeId = options.nodeId;
    this.#caller = options.caller;
    this.#incarnation = options.caller.incarnation;
    this.#host = options.host;
    this.#links = options.links;
    this.#tap = options.tap;
  }

  call<M extends UnaryMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<StorageNodeMethods[M]['reply']> {
    // A fault may still hold objects of a process that has been killed. Such a process sends nothing.
    if (this.#incarnation?.isOver !== false) return new Promise(() => {});
    if (this.#isClosed) return Promise.reject(this.#unavailable('the client is closed'));
    return new Promise((resolve, reject) => {
      let isOver = false;
      let cancel: (() => void) | null = null;
      const deadline = this.#caller.after(timeoutMs, () => {
        if (isOver) return;
        isOver = true;
        cancel?.();
        reject(
          new TidemarkError('TIMEOUT', `storage node ${this.nodeId} did not respond within ${timeoutMs} ms`),
        );
      });
      const respond = (reply: OutgoingReply | null): void => {
        if (isOver) return;
        isOver = true;
        deadline.cancel();
        if (reply === null) reject(this.#unavailable('it is not reachable'));
        else resolve(reply.body as StorageNodeMethods[M]['reply']);
      };
      const message = { method, body: request } as IncomingRequest;
      cancel = this.#deliver(message, respond);
      if (this.#links.duplicates(this.#links.between(this.#caller.name, this.#host().process.name)))
        this.#deliver(message, () => {});
    });
  }

  openStream<M extends StreamMethod>(method: M, handlers: StreamHandlers<M>): ClientStream<M> {
    const stream = new SimStream<M>({
      method,
      handlers,
      nodeId: this.nodeId,
      caller: this.#caller,
      host: this.#host,
      links: this.#links,
      tap: this.#tap,
    });
    this.#streams.add(stream);
    return stream;
  }

  close(): void {
    this.#isClosed = true;
    for (const stream of this.#streams) stream.close();
  }

  /** Returns a function to call when the caller times out. */
  #deliver(message: IncomingRequest, response: (reply: OutgoingReply | null) => void): () => void {
    const host = this.#host();
    const { world } = this.#links;
    const caller = this.#caller.incarnation;
    const backToCaller = (reply: OutgoingReply | null): void => {
      const link = this.#links.between(host.process.name, this.#caller.name);
      if (this.#links.loses(link)) return;
      const delayMs = reply === null ? REFUSED_AFTER_MS : this.#links.delayMs(link, 200);
      world.after(delayMs, caller, message.method, () => {
        this.#tap(host.process.name, this.#caller.name, message.method, 'reply');
        if (caller?.isOver !== true) response(reply);
      });
    };
    let delivered: { readonly server: SimServer; readonly id: number } | null = null;
    const link = this.#links.between(this.#caller.name, host.process.name);
    if (!this.#links.loses(link)) {
      world.after(this.#links.delayMs(link, 200), null, message.method, () => {
        const { process, server } = host;
        if (server === null) {
          backToCaller(null);
          return;
        }
        // The call fails when the process ends. If the process is only paused, the call waits.
        const forget = server.onClosed(() => backToCaller(null));
        process.later(0, message.method, () => {
          this.#tap(this.#caller.name, process.name, message.method, 'request');
          if (host.server !== server) return;
          const respond = (reply: OutgoingReply): void => {
            forget();
            backToCaller(reply);
          };
          server.receive(message, respond, (id) => {
            delivered = { server, id };
          });
        });
      });
    }
    return () => {
      if (delivered === null || this.#links.loses(link)) return;
      const { server, id } = delivered;
      host.process.later(this.#links.delayMs(link, 0), 'abandoned', () => {
        if (host.server === server) server.abandon(id);
      });
    };
  }

  #unavailable(why: string): TidemarkError {
    return new TidemarkError('UNAVAILABLE', `storage node ${this.nodeId}: ${why}`);
  }
}
