/**
 * Manages this process's streams to the storage nodes, which all open volumes share. Each node has one stream
 * for appends, one for heartbeats and one for page reads, so that pages never delay acknowledgements.
 */
import type { Clock, Timers } from '../../../src/env/env.ts';
import type { ClientStream, StorageNodeClient } from '../../../src/messages/transport.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { AppendReply, AppendRequest } from '../../../src/messages/log.ts';
import type { ReadPagesReply, ReadPagesRequest } from '../../../src/messages/pages.ts';
import { readClocks } from '../clock-readings.ts';
import { Heartbeats } from './heartbeats.ts';

/** The interface through which an open volume receives events of the append streams. */
interface AppendMember {
  readonly volume: VolumeId;
  onAppendUp(node: NodeId): void;
  onAppendDown(node: NodeId): void;
  onAppendFull(node: NodeId): void;
  onAppendDrained(node: NodeId): void;
  onAppendReply(node: NodeId, reply: AppendReply): void;
}

/** The interface through which an open volume receives events of the page read streams. */
export interface ReadMember {
  onReadUp(node: NodeId): void;
  onReadDown(node: NodeId): void;
}

interface StorageLinksOptions {
  readonly clients: ReadonlyMap<NodeId, StorageNodeClient>;
  readonly clusterId: string;
  /** The id of this compute node, and the URL at which clients reach it. */
  readonly computeId: string;
  readonly computeUrl: string;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly heartbeatIntervalMs?: number;
}

interface ReadLink {
  readonly stream: ClientStream<'readPages'>;
  readonly unanswered: Map<number, (reply: ReadPagesReply) => void>;
}

export class StorageLinks {
  readonly clients: ReadonlyMap<NodeId, StorageNodeClient>;
  readonly clusterId: string;
  readonly heartbeats: Heartbeats;
  readonly #appendStreams = new Map<NodeId, ClientStream<'append'>>();
  readonly #readLinks = new Map<NodeId, ReadLink>();
  readonly #appendMembers = new Set<AppendMember>();
  readonly #readMembers = new Set<ReadMember>();
  #nextRequestId = 1;
  #appendsSent = 0;

  constructor(options: StorageLinksOptions) {
    const { clients, clock, timers, heartbeatIntervalMs } = options;
    this.clients = clients;
    this.clusterId = options.clusterId;
    for (const [node, client] of clients) {
      this.#appendStreams.set(node, this.#openAppend(node, client));
      this.#readLinks.set(node, this.#openRead(node, client));
    }
    this.heartbeats = new Heartbeats({
      clients,
      clusterId: options.clusterId,
      computeId: options.computeId,
      computeUrl: options.computeUrl,
      readClocks: () => readClocks(clock),
      timers,
      ...(heartbeatIntervalMs === undefined ? {} : { intervalMs: heartbeatIntervalMs }),
    });
  }

  /** Connects to a new node, or replaces the streams to a known one. */
  connect(client: StorageNodeClient): void {
    const node = client.nodeId;
    const append = this.#appendStreams.get(node);
    const read = this.#readLinks.get(node);
    if (append?.isUp === true) this.#reportAppend((member) => member.onAppendDown(node));
    if (read?.stream.isUp === true) this.#reportRead((member) => member.onReadDown(node));
    append?.close();
    read?.stream.close();
    this.#appendStreams.set(node, this.#openAppend(node, client));
    this.#readLinks.set(node, this.#openRead(node, client));
    this.heartbeats.connect(client);
  }

  /** Subscribes `member` to events. It immediately gets onAppendUp for every stream that is already up. */
  joinAppend(member: AppendMember): () => void {
    this.#appendMembers.add(member);
    for (const [node, stream] of this.#appendStreams) if (stream.isUp) member.onAppendUp(node);
    return () => this.#appendMembers.delete(member);
  }

  joinRead(member: ReadMember): () => void {
    this.#readMembers.add(member);
    for (const [node, { stream }] of this.#readLinks) if (stream.isUp) member.onReadUp(node);
    return () => this.#readMembers.delete(member);
  }

  /** The total number of append messages sent to all nodes. */
  get appendsSent(): number {
    return this.#appendsSent;
  }

  isConnected(node: NodeId): boolean {
    return this.#appendStreams.get(node)?.isUp ?? false;
  }

  /** Sends the request if the stream is up, and otherwise drops it. Members learn of that by onAppendDown. */
  sendAppend(node: NodeId, request: AppendRequest): void {
    const stream = this.#appendStreams.get(node);
    if (stream === undefined || !stream.isUp) return;
    this.#appendsSent += 1;
    if (!stream.send(request)) for (const member of this.#appendMembers) member.onAppendFull(node);
  }

  /**
   * Sends a read and returns its request id, or null if the stream is down. If the stream goes down before
   * the reply, `onReply` is never called and members get onReadDown.
   */
  sendRead(
    node: NodeId,
    request: Omit<ReadPagesRequest, 'requestId' | 'clusterId'>,
    onReply: (reply: ReadPagesReply) => void,
  ): number | null {
    const link = this.#readLinks.get(node);
    if (link === undefined || !link.stream.isUp) return null;
    const requestId = this.#nextRequestId++;
    link.unanswered.set(requestId, onReply);
    // The router limits the requests in flight, so backpressure from the transport needs no queue here.
    link.stream.send({ ...request, requestId, clusterId: this.clusterId });
    return requestId;
  }

  close(): void {
    this.heartbeats.close();
    for (const stream of this.#appendStreams.values()) stream.close();
    for (const { stream } of this.#readLinks.values()) stream.close();
  }

  #openAppend(node: NodeId, client: StorageNodeClient): ClientStream<'append'> {
    return client.openStream('append', {
      onUp: () => this.#reportAppend((member) => member.onAppendUp(node)),
      onDown: () => this.#reportAppend((member) => member.onAppendDown(node)),
      onDrain: () => this.#reportAppend((member) => member.onAppendDrained(node)),
      onReply: (reply) => {
        for (const member of this.#appendMembers) {
          if (member.volume === reply.volume) member.onAppendReply(node, reply);
        }
      },
    });
  }

  #openRead(node: NodeId, client: StorageNodeClient): ReadLink {
    const unanswered: ReadLink['unanswered'] = new Map();
    const stream = client.openStream('readPages', {
      onUp: () => this.#reportRead((member) => member.onReadUp(node)),
      onDown: () => {
        unanswered.clear();
        this.#reportRead((member) => member.onReadDown(node));
      },
      onDrain: () => {},
      onReply: (reply) => {
        const onReply = unanswered.get(reply.requestId);
        unanswered.delete(reply.requestId);
        onReply?.(reply);
      },
    });
    return { stream, unanswered };
  }

  #reportAppend(notify: (member: AppendMember) => void): void {
    for (const member of [...this.#appendMembers]) notify(member);
  }

  #reportRead(notify: (member: ReadMember) => void): void {
    for (const member of [...this.#readMembers]) notify(member);
  }
}
