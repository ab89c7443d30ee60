/** What this node knows of each other node as a whole: whether it is up, and whether its summaries arrive. */
import { incarnationCounter, incarnationSeed } from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from '../../../src/messages/memory.ts';

/** Without changes, a node calls each peer at this interval, to show that it is up. */
export const ALIVE_INTERVAL_MS = 15_000;
/** A peer that responds to this node but has not called for this long cannot reach it. */
const ONE_WAY_AFTER_MS = 3 * ALIVE_INTERVAL_MS;
/** Bounds what callers can make this node store. It is far above any real cluster's size. */
const MAX_CALLERS = 1_000;

export class PeerNode {
  readonly nodeId: NodeId;
  /** Counts the peer's incarnations that this node has seen. Each one reports all its segments again. */
  generation = 0;
  heardAtMs: number | null = null;
  /** False from a failed call until the peer's next message. */
  isReachable = true;
  /** True once this generation has summarized every segment that it shares with this node. */
  hasReportedAll = false;
  /** True if no summaries arrive, because the peer cannot call this node. */
  isPolled = false;
  /** The peer's incarnation that has stored this node's incarnation, or null (recovery/succession.ts). */
  sponsor: string | null = null;
  #seed = '';
  #isIntact = false;
  #isStarting = false;
  #sequence = 0;
  #awaitedSinceMs: number | null = null;

  constructor(nodeId: NodeId) {
    this.nodeId = nodeId;
  }

  get isUp(): boolean {
    return this.isReachable && !this.#isStarting;
  }

  /** True if the peer responds, has an incarnation, belongs to a cluster, and is not recovering lost state. */
  get isIntact(): boolean {
    return this.#isIntact;
  }

  /** Returns false for a request that a later one has overtaken. The peer sends its summaries again. */
  noteRequest(request: ExchangeMemoryRequest, ownIncarnation: string, nowMs: number): boolean {
    const { incarnation, sequence = 0, reportedAllTo } = request;
    if (incarnationSeed(incarnation) === this.#seed && sequence < this.#sequence) return false;
    this.#noteIncarnation(incarnation, nowMs);
    this.#sequence = sequence;
    this.#awaitedSinceMs = null;
    this.isPolled = false;
    this.hasReportedAll ||= reportedAllTo === incarnationSeed(ownIncarnation);
    return true;
  }

  noteReply(reply: ExchangeMemoryReply, clusterId: string, nowMs: number): void {
    const { incarnation, sharesNothing = false } = reply;
    this.#noteIncarnation(incarnation, nowMs);
    this.#isIntact = incarnationCounter(incarnation) > 0 && clusterId !== '' && reply.isRecovering !== true;
    if (this.#awaitedSinceMs === null || sharesNothing || this.#isStarting) this.#awaitedSinceMs = nowMs;
    this.isPolled = nowMs - this.#awaitedSinceMs > ONE_WAY_AFTER_MS;
    this.hasReportedAll ||= sharesNothing;
  }

  noteHeard(nowMs: number): void {
    this.heardAtMs = nowMs;
    this.isReachable = true;
  }

  noteFailure(): void {
    this.isReachable = false;
    this.#isIntact = false;
    this.#awaitedSinceMs = null;
  }

  #noteIncarnation(incarnation: string, nowMs: number): void {
    this.noteHeard(nowMs);
    const seed = incarnationSeed(incarnation);
    const isNew = seed !== this.#seed;
    this.#isStarting = (isNew || this.#isStarting) && incarnationCounter(incarnation) === 0;
    if (!isNew) return;
    this.#seed = seed;
    this.#isIntact = false;
    this.#sequence = 0;
    this.generation += 1;
    this.hasReportedAll = false;
  }
}

export class PeerNodes {
  readonly #nodes = new Map<NodeId, PeerNode>();

  get(nodeId: NodeId): PeerNode {
    return this.#nodes.getOrInsertComputed(nodeId, () => new PeerNode(nodeId));
  }

  /** Like `get`, for an id that only a request names. */
  caller(nodeId: NodeId): PeerNode | null {
    return this.#nodes.has(nodeId) || this.#nodes.size < MAX_CALLERS ? this.get(nodeId) : null;
  }

  all(): Iterable<PeerNode> {
    return this.#nodes.values();
  }

  /** Leaves out the nodes that are down, unless all are. A call to one would hold a slot until its deadline. */
  preferUp(nodeIds: readonly NodeId[]): readonly NodeId[] {
    const up = nodeIds.filter((nodeId) => this.get(nodeId).isUp);
    return up.length > 0 ? up : nodeIds;
  }
}
