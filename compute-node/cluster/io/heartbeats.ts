/**
 * Sends heartbeats for all volumes of this process, batched on one stream per storage node. A heartbeat
 * requests lease promises and carries VDL when no append does. The response brings SCLs and reveals any newer
 * epoch.
 *
 * Sequence numbers are unique and increasing across all nodes. So if a response has a higher sequence than
 * `lastSequence` had at some time, its request was sent after that time.
 */
import { HEARTBEAT_INTERVAL_MS, KIB } from '../../../src/base/limits.ts';
import type { Timer, Timers } from '../../../src/env/env.ts';
import type { ClientStream, StorageNodeClient } from '../../../src/messages/transport.ts';
import type { NodeId, VolumeId } from '../../../src/log/lsn.ts';
import type { HeartbeatGrant, HeartbeatReply, HeartbeatVolume } from '../../../src/messages/heartbeats.ts';
import type { DiskSpace } from '../../../src/messages/status.ts';
import type { ClockReading } from '../clock-readings.ts';

/** The minimum delay between rounds requested by reads without a lease. Reads in between share a round. */
const MIN_ROUND_PAUSE_MS = 2;
/** The PG entries per message, at about 30 bytes each. Further volumes go into further messages. */
const MAX_PGS_PER_MESSAGE = 5_000;
/**
 * The retention bytes per message. A value with many pins is large, and an oversized message would cost every
 * volume of this process its leases.
 */
const MAX_RETENTION_BYTES_PER_MESSAGE = 512 * KIB;
/**
 * The number of pending heartbeats whose send times are kept per node. Responses to older ones are ignored,
 * so this must cover the seconds that a slow node takes, with a round every MIN_ROUND_PAUSE_MS.
 */
const MAX_UNANSWERED = 4_096;

export interface SentHeartbeat {
  readonly sequence: number;
  readonly sentAt: ClockReading;
}

/** The interface that an open volume implements to take part in heartbeats. */
export interface HeartbeatMember {
  readonly volume: VolumeId;
  /** Returns the volume's entry for `node`, or null if the node holds none of its segments. */
  heartbeatFor(node: NodeId, sequence: number): HeartbeatVolume | null;
  onGrant(node: NodeId, sent: SentHeartbeat, incarnation: string, grant: HeartbeatGrant): void;
  /** Called on every response with the node's disk shortage, or null if it has enough space. */
  onSpace(node: NodeId, shortage: DiskSpace | null): void;
}

interface HeartbeatsOptions {
  readonly clients: ReadonlyMap<NodeId, StorageNodeClient>;
  readonly clusterId: string;
  readonly computeId: string;
  readonly computeUrl: string;
  readonly readClocks: () => ClockReading;
  readonly timers: Timers;
  readonly intervalMs?: number;
}

interface Link {
  readonly stream: ClientStream<'heartbeat'>;
  isFull: boolean;
  readonly unanswered: Map<number, ClockReading>;
}

export class Heartbeats {
  readonly #options: HeartbeatsOptions;
  readonly #links = new Map<NodeId, Link>();
  readonly #members = new Set<HeartbeatMember>();
  readonly #reopening: VolumeId[] = [];
  readonly #timer: Timer;
  #soon: Timer | null = null;
  #sequence = 0;
  #lastRoundAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: HeartbeatsOptions) {
    this.#options = options;
    for (const client of options.clients.values()) this.connect(client);
    this.#timer = options.timers.every(options.intervalMs ?? HEARTBEAT_INTERVAL_MS, () => this.#sendToAll());
  }

  /** Connects to a new node, or replaces the connection to a known one. */
  connect(client: StorageNodeClient): void {
    const node = client.nodeId;
    this.#links.get(node)?.stream.close();
    const stream = client.openStream('heartbeat', {
      onUp: () => this.#sendTo(node),
      onReply: (reply) => this.#onReply(node, reply),
      onDown: () => this.#onDown(node),
      onDrain: () => this.#onDrain(node),
    });
    this.#links.set(node, { stream, isFull: false, unanswered: new Map() });
  }

  /** The sequence number of the last message sent. Every later message has a greater one. */
  get lastSequence(): number {
    return this.#sequence;
  }

  join(member: HeartbeatMember): () => void {
    this.#members.add(member);
    this.requestRound();
    return () => this.#members.delete(member);
  }

  /** Has the storage nodes report this node as the volume's primary while `work` runs, even without an open log. */
  async whileReopening<T>(volume: VolumeId, work: () => Promise<T>): Promise<T> {
    this.#reopening.push(volume);
    try {
      return await work();
    } finally {
      this.#reopening.splice(this.#reopening.indexOf(volume), 1);
    }
  }

  /** Sends an extra round now, or as soon as MIN_ROUND_PAUSE_MS has passed. */
  requestRound(): void {
    if (this.#soon !== null) return;
    const sinceMs = this.#options.readClocks().monotonicMs - this.#lastRoundAtMs;
    if (sinceMs >= MIN_ROUND_PAUSE_MS) {
      this.#sendToAll();
      return;
    }
    this.#soon = this.#options.timers.after(MIN_ROUND_PAUSE_MS - sinceMs, () => {
      this.#soon = null;
      this.#sendToAll();
    });
  }

  close(): void {
    this.#timer.cancel();
    this.#soon?.cancel();
    for (const { stream } of this.#links.values()) stream.close();
  }

  #sendToAll(): void {
    if (this.#members.size === 0 && this.#reopening.length === 0) return;
    this.#lastRoundAtMs = this.#options.readClocks().monotonicMs;
    for (const node of this.#links.keys()) this.#sendTo(node);
  }

  #sendTo(node: NodeId): void {
    const link = this.#links.get(node);
    if (link === undefined || link.isFull) return;
    let volumes: HeartbeatVolume[] = [];
    let pgCount = 0;
    let retentionBytes = 0;
    const flush = (): void => {
      if (volumes.length > 0 || this.#reopening.length > 0) this.#send(link, volumes);
      volumes = [];
      pgCount = 0;
      retentionBytes = 0;
    };
    for (const member of this.#members) {
      if (link.isFull || !link.stream.isUp) return;
      const volume = member.heartbeatFor(node, this.#sequence + 1);
      if (volume === null) continue;
      volumes.push(volume);
      pgCount += 1 + volume.pgs.length;
      retentionBytes += volume.retention.length;
      if (pgCount >= MAX_PGS_PER_MESSAGE || retentionBytes >= MAX_RETENTION_BYTES_PER_MESSAGE) flush();
    }
    flush();
  }

  #send(link: Link, volumes: readonly HeartbeatVolume[]): void {
    const { clusterId, computeId, computeUrl, readClocks } = this.#options;
    if (!link.stream.isUp) return;
    const sequence = ++this.#sequence;
    // Read the clocks before sending: a lease must be counted from no later than the send time.
    link.unanswered.set(sequence, readClocks());
    if (link.unanswered.size > MAX_UNANSWERED) {
      for (const oldest of link.unanswered.keys()) {
        link.unanswered.delete(oldest);
        break;
      }
    }
    const request = { clusterId, sequence, computeId, computeUrl, volumes, reopening: [...this.#reopening] };
    if (!link.stream.send(request)) link.isFull = true;
  }

  #onReply(node: NodeId, reply: HeartbeatReply): void {
    const sentAt = this.#links.get(node)?.unanswered.get(reply.sequence);
    if (sentAt === undefined) return;
    this.#links.get(node)?.unanswered.delete(reply.sequence);
    const sent = { sequence: reply.sequence, sentAt };
    // A volume has two grants while one of its epochs ends in this process and the next begins.
    const grants = new Map<VolumeId, HeartbeatGrant[]>();
    for (const grant of reply.grants) {
      const others = grants.get(grant.volume);
      if (others === undefined) grants.set(grant.volume, [grant]);
      else others.push(grant);
    }
    for (const member of [...this.#members]) {
      member.onSpace(node, reply.shortage);
      for (const grant of grants.get(member.volume) ?? [])
        member.onGrant(node, sent, reply.incarnation, grant);
    }
  }

  #onDown(node: NodeId): void {
    const link = this.#links.get(node);
    link?.unanswered.clear();
    if (link !== undefined) link.isFull = false;
  }

  #onDrain(node: NodeId): void {
    const link = this.#links.get(node);
    if (link !== undefined) link.isFull = false;
  }
}
