/**
 * One gRPC channel to a storage node. Containers and pods that restart can exchange IP addresses, so a
 * channel may reconnect to another node. Using it would count that node twice in a quorum.
 *
 * grpc-js has no deadline for the TCP handshake or for the server's first frame, and its keepalives begin only after
 * both. A channel that has no connection for the connect timeout is therefore discarded, with its sockets. The deadline
 * cannot be left to the calls: after one refused attempt they fail at once, even while the next attempt hangs.
 */
import { setMaxListeners } from 'node:events';
import { Client, connectivityState } from '@grpc/grpc-js';
import type { TidemarkError } from '../../base/errors.ts';
import { type ProcessLevel, type StreamPeer, storageNodeOf } from '../../level/process-level.ts';
import type { NodeId } from '../../log/lsn.ts';
import { WrongNodeError } from '../../messages/transport.ts';
import type { Tls } from '../tls/tls.ts';
import {
  CLIENT_OPTIONS,
  CONNECT_TIMEOUT_MS,
  keepaliveOptions,
  PING_MS,
  RARE_PING_MS,
} from './channel-options.ts';
import { credentialsOf } from './mutual-tls.ts';
import type { Deadlines } from '../../base/deadlines.ts';
import { SIGNAL_OPTION, targetOf } from './resolver.ts';

export interface ChannelTarget {
  readonly address: string;
  /** The node that must be at the address. Without it, any node is accepted. */
  readonly nodeId?: NodeId;
  /** True if the caller opens no streams, and its calls have timeouts of a few seconds. It then needs few pings. */
  readonly onlyCalls?: true;
}

export class NodeChannel {
  readonly #target: ChannelTarget;
  readonly #tls: Tls | null;
  readonly #deadlines: Deadlines;
  #client: Client | null = null;
  /** Destroys the sockets of the current client. */
  #sockets = new AbortController();
  /** Runs while the client tries to connect. */
  #watchdog: NodeJS.Timeout | undefined;

  constructor(target: ChannelTarget, tls: Tls | null, deadlines: Deadlines) {
    this.#target = target;
    this.#tls = tls;
    this.#deadlines = deadlines;
  }

  get connectTimeoutMs(): number {
    return CONNECT_TIMEOUT_MS * this.#deadlines.factor;
  }

  get client(): Client {
    if (this.#client !== null) return this.#client;
    this.#sockets = new AbortController();
    // A name may have many addresses, and each gets a socket.
    setMaxListeners(0, this.#sockets.signal);
    this.#client = new Client(
      targetOf(this.#target.address),
      credentialsOf(this.#tls, this.connectTimeoutMs),
      {
        ...CLIENT_OPTIONS,
        ...keepaliveOptions(this.#target.onlyCalls ? RARE_PING_MS : PING_MS, this.#deadlines),
        [SIGNAL_OPTION]: this.#sockets.signal,
      },
    );
    this.#watch(this.#client);
    return this.#client;
  }

  /**
   * Returns an error if a stream has reached another node or cluster, and then closes the connection: gRPC looks up the
   * host name again only for a new one.
   */
  rejectOtherNode(peer: StreamPeer, own: ProcessLevel): TidemarkError | null {
    const { nodeId, address } = this.#target;
    const found = storageNodeOf(peer.who);
    const isOther = nodeId !== undefined && found !== null && found !== nodeId;
    const error = isOther ? new WrongNodeError(nodeId, address, found) : own.refuseOtherCluster(peer);
    if (error !== null) this.close();
    return error;
  }

  /** An established connection still delivers what was sent. */
  close(): void {
    const client = this.#client;
    if (client === null) return;
    const isConnected = client.getChannel().getConnectivityState(false) === connectivityState.READY;
    this.#client = null;
    this.#stopWatchdog();
    client.close();
    if (!isConnected) this.#sockets.abort();
  }

  /**
   * Called when a call has timed out, and nothing has arrived for `silentMs`. The kernel would keep resending at ever longer
   * intervals, so without frequent pings this discards the connection.
   */
  onSilence(silentMs: number): void {
    if (!this.#target.onlyCalls || silentMs < this.connectTimeoutMs) return;
    this.close();
    this.#sockets.abort();
  }

  #watch(client: Client): void {
    if (client !== this.#client) return;
    const channel = client.getChannel();
    const state = channel.getConnectivityState(false);
    if (state === connectivityState.READY || state === connectivityState.IDLE) this.#stopWatchdog();
    else this.#watchdog ??= setTimeout(() => this.close(), this.connectTimeoutMs).unref();
    channel.watchConnectivityState(state, Number.POSITIVE_INFINITY, () => this.#watch(client));
  }

  #stopWatchdog(): void {
    clearTimeout(this.#watchdog);
    this.#watchdog = undefined;
  }
}
