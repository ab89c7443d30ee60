/**
 * Defines the network port that compute nodes and gossip use to call storage nodes. The gRPC adapter is in
 * src/adapters/grpc, and the in-memory one is with the tests. Each unary call has a deadline and is never
 * retried here. Streams stay open and report when they go down.
 */
import { TidemarkError } from '../base/errors.ts';
import type { NodeId } from '../log/lsn.ts';
import type { StorageNodeMethods, StreamMethod, UnaryMethod } from './methods.ts';

export interface StorageNodeClient {
  readonly nodeId: NodeId;
  /** Rejects with UNAVAILABLE (unreachable) or TIMEOUT. A refusal by the node is a normal reply. */
  call<M extends UnaryMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    options: { readonly timeoutMs: number },
  ): Promise<StorageNodeMethods[M]['reply']>;
  /** Opens a stream that connects automatically, and reconnects with backoff until it is closed. */
  openStream<M extends StreamMethod>(method: M, handlers: StreamHandlers<M>): ClientStream<M>;
  /**
   * Calls `listener` when an incarnation that has voted through this client turns out to have a successor, before the
   * reply that shows it is delivered. A caller that keeps votes must then discard the node's. Returns a function
   * that removes the listener. Only a compute node's clients have this (votes/current-votes.ts).
   */
  onOutdated?(listener: () => void): () => void;
  close(): void;
}

/** A node's address leads to another node. To the protocol, the expected node is unreachable. */
export class WrongNodeError extends TidemarkError {
  readonly found: string;

  constructor(expected: NodeId, address: string, found: string) {
    super('UNAVAILABLE', `storage node ${expected}: its address ${address} leads to storage node ${found}`, {
      nextStep: 'If this lasts, correct the list of storage nodes or their DNS records.',
    });
    this.found = found;
  }
}

export interface StreamHandlers<M extends StreamMethod> {
  readonly onUp: () => void;
  readonly onReply: (reply: StorageNodeMethods[M]['reply']) => void;
  /** Called when the stream is lost. Requests without a reply may or may not have arrived. */
  readonly onDown: (reason: Error) => void;
  /** Called when the transport accepts messages again after `send` returned false. */
  readonly onDrain: () => void;
}

export interface ClientStream<M extends StreamMethod> {
  readonly isUp: boolean;
  /** Queues a message. If it returns false, send no more until onDrain. Throws if the stream is down. */
  send(request: StorageNodeMethods[M]['request']): boolean;
  close(): void;
}
