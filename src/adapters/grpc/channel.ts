/**
 * One gRPC channel to a storage node. Containers and pods that restart can exchange IP addresses, so a
 * channel may reconnect to another node. Using it would count that node twice in a quorum.
 */
import { Client } from '@grpc/grpc-js';
import { type StreamPeer, storageNodeOf } from '../../level/process-level.ts';
import type { NodeId } from '../../log/lsn.ts';
import { WrongNodeError } from '../../messages/transport.ts';
import type { Tls } from '../tls/tls.ts';
import { CLIENT_OPTIONS, CONNECT_TIMEOUT_MS, keepaliveOptions } from './channel-options.ts';
import { credentialsOf } from './mutual-tls.ts';
import type { Deadlines } from '../../base/deadlines.ts';

export interface ChannelTarget {
  readonly address: string;
  /** The node that must be at the address. Without it, any node is accepted. */
  readonly nodeId?: NodeId;
}

export class NodeChannel {
  readonly #target: ChannelTarget;
  readonly #tls: Tls | null;
  readonly #deadlines: Deadlines;
  #client: Client | null = null;

  constructor(target: ChannelTarget, tls: Tls | null, deadlines: Deadlines) {
    this.#target = target;
    this.#tls = tls;
    this.#deadlines = deadlines;
  }

  get connectTimeoutMs(): number {
    return CONNECT_TIMEOUT_MS * this.#deadlines.factor;
  }

  get client(): Client {
    this.#client ??= new Client(this.#target.address, credentialsOf(this.#tls, this.connectTimeoutMs), {
      ...CLIENT_OPTIONS,
      ...keepaliveOptions(this.#deadlines),
    });
    return this.#client;
  }

  /**
   * Returns an error if a stream has reached another node, and then closes the connection: gRPC looks up the
   * host name again only for a new one.
   */
  rejectOtherNode(peer: StreamPeer): WrongNodeError | null {
    const { nodeId, address } = this.#target;
    const found = storageNodeOf(peer.who);
    if (nodeId === undefined || found === null || found === nodeId) return null;
    this.close();
    return new WrongNodeError(nodeId, address, found);
  }

  close(): void {
    this.#client?.close();
    this.#client = null;
  }
}
