/**
 * Wraps the clients of all storage nodes, so that no quorum counts a process that has been replaced
 * (docs/adr/0016-one-vote-for-each-id.md). To its callers, such a process is unreachable.
 *
 * Invariants
 * 1. No reply of an outdated incarnation is delivered. Its connection is closed, so the name is resolved again.
 * 2. Calls that were sent together cannot complete a quorum with a vote that has been withdrawn: the remaining ones fail.
 * 3. Callers that keep votes for longer, namely writers and takeovers, learn of a withdrawal by `onOutdated`. They must
 *    count a reply without waiting for I/O, so that no other node's reply comes between its check and its count.
 */
import type { Logger } from '../../../../src/adapters/logger.ts';
import { TidemarkError } from '../../../../src/base/errors.ts';
import type { Timer, Timers } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import type { Vote } from '../../../../src/messages/crash-vector.ts';
import {
  type StorageNodeMethods,
  type StreamMethod,
  type UnaryMethod,
  VOTING_METHODS,
} from '../../../../src/messages/methods.ts';
import type { ClientStream, StorageNodeClient, StreamHandlers } from '../../../../src/messages/transport.ts';
import type { ClusterNode } from '../../../../src/register/values.ts';
import { KnownIncarnations } from '../../known-incarnations.ts';

/** The pause before a new connection. The address may still lead to the outdated process. */
const RECONNECT_MS = 1_000;

type Connect = (node: ClusterNode) => StorageNodeClient;

interface Environment {
  readonly timers: Timers;
  readonly logger: Logger;
}

export function withCurrentVotes(connect: Connect, environment: Environment): Connect {
  const votes = new Votes();
  return (node) => new VoterClient(node, connect, votes, environment);
}

interface Voter {
  readonly listeners: Set<() => void>;
  /** The number of the node's last admitted reply to each method. */
  readonly lastVotes: Map<UnaryMethod, number>;
}

/** What the clients of one process share. */
class Votes {
  count = 0;
  /** The number of the last reply to each method that has been withdrawn. */
  readonly withdrawn = new Map<UnaryMethod, number>();
  readonly known = new KnownIncarnations((node) => this.#withdraw(this.of(node)));
  readonly #voters = new Map<NodeId, Voter>();

  of(node: NodeId): Voter {
    const voter = this.#voters.get(node) ?? { listeners: new Set(), lastVotes: new Map() };
    this.#voters.set(node, voter);
    return voter;
  }

  #withdraw({ lastVotes, listeners }: Voter): void {
    for (const [method, number] of lastVotes)
      this.withdrawn.set(method, Math.max(number, this.withdrawn.get(method) ?? 0));
    for (const listener of [...listeners]) listener();
  }
}

class VoterClient implements StorageNodeClient {
  readonly nodeId: NodeId;
  readonly #address: string;
  readonly #connect: () => StorageNodeClient;
  readonly #votes: Votes;
  readonly #environment: Environment;
  readonly #streams = new Set<{ open(): void; drop(reason: Error): void }>();
  /** Null during the pause before a new connection. */
  #client: StorageNodeClient | null;
  #pause: Timer | null = null;
  #hasWarned = false;
  #isClosed = false;

  constructor(node: ClusterNode, connect: Connect, votes: Votes, environment: Environment) {
    this.nodeId = node.nodeId;
    this.#address = node.address;
    this.#connect = () => connect(node);
    this.#votes = votes;
    this.#environment = environment;
    this.#client = this.#connect();
  }

  call<M extends UnaryMethod>(
    method: M,
    request: StorageNodeMethods[M]['request'],
    options: { readonly timeoutMs: number },
  ): Promise<StorageNodeMethods[M]['reply']> {
    if (this.#client === null) return Promise.reject(this.#replaced());
    const calling = this.#client.call(method, request, options);
    if (!VOTING_METHODS.has(method)) return calling;
    const votes = this.#votes;
    const countAtStart = votes.count;
    return calling.then((reply) => {
      if (!this.#admits(reply as Vote)) throw this.#replaced();
      if ((votes.withdrawn.get(method) ?? 0) > countAtStart)
        throw new TidemarkError('UNAVAILABLE', 'a storage node was restarted or replaced during the request');
      if ('crashVector' in reply) votes.of(this.nodeId).lastVotes.set(method, ++votes.count);
      return reply;
    });
  }

  openStream<M extends StreamMethod>(method: M, handlers: StreamHandlers<M>): ClientStream<M> {
    let stream: ClientStream<M> | null = null;
    const onReply: StreamHandlers<M>['onReply'] = (reply) => {
      if (this.#admits(reply as Vote) && stream !== null) handlers.onReply(reply);
    };
    const end = (): void => {
      stream?.close();
      stream = null;
    };
    const control = {
      open: (): void => {
        stream = this.#client?.openStream(method, { ...handlers, onReply }) ?? null;
      },
      drop: (reason: Error): void => {
        const wasUp = stream?.isUp === true;
        end();
        if (wasUp) handlers.onDown(reason);
      },
    };
    this.#streams.add(control);
    control.open();
    return {
      get isUp() {
        return stream?.isUp === true;
      },
      send: (request) => {
        if (stream === null) throw new TidemarkError('UNAVAILABLE', `the stream to ${this.nodeId} is down`);
        return stream.send(request);
      },
      close: () => {
        this.#streams.delete(control);
        end();
      },
    };
  }

  onOutdated(listener: () => void): () => void {
    const { listeners } = this.#votes.of(this.nodeId);
    listeners.add(listener);
    return () => listeners.delete(listener);
  }

  close(): void {
    this.#isClosed = true;
    this.#pause?.cancel();
    this.#client?.close();
  }

  #admits({ crashVector }: Vote): boolean {
    if (crashVector === undefined) return true;
    const isCurrent = this.#votes.known.admit(this.nodeId, crashVector);
    if (isCurrent) this.#hasWarned = false;
    else this.#reconnect();
    return isCurrent;
  }

  #reconnect(): void {
    const client = this.#client;
    if (client === null || this.#isClosed) return;
    const { logger, timers } = this.#environment;
    const error = this.#replaced();
    if (!this.#hasWarned) logger.log('warn', error.message, { nextStep: error.nextStep });
    this.#hasWarned = true;
    this.#client = null;
    this.#pause = timers.after(RECONNECT_MS, () => {
      this.#client = this.#connect();
      for (const stream of [...this.#streams]) stream.open();
    });
    for (const stream of [...this.#streams]) stream.drop(error);
    client.close();
  }

  #replaced(): TidemarkError {
    return new TidemarkError(
      'UNAVAILABLE',
      `storage node ${this.nodeId} runs twice: its address ${this.#address} leads to a process that has been replaced`,
      { nextStep: 'Switch the old machine off, and let the address lead to the new one.' },
    );
  }
}
