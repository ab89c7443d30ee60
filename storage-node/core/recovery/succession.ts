/**
 * Keeps one vote for each id while a replaced machine still runs (docs/adr/0016-one-vote-for-each-id.md). A *sponsor* is a
 * peer that has stored this node's incarnation, so that each of its later votes excludes this node's predecessors.
 *
 * Invariants
 * 1. A node that has lost state recovers only from sponsors, and only from their latest incarnations.
 * 2. It takes over their crash vectors, because its predecessor may have been the sponsor of another node.
 * 3. A running node stops when it learns of a successor.
 *
 * In the model (test/model/votes.ts), `onReply` is the first half of the step Copy, and `stopIfReplaced` ends the steps Tell and
 * HearLate. The step Settle is in rollback-detection.ts.
 */
import {
  incarnationCounter,
  incarnationSeed,
  isLaterIncarnation,
  REPLACEMENT_STEP,
} from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { decodeCrashVector } from '../../../src/messages/crash-vector.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from '../../../src/messages/memory.ts';
import { ALIVE_INTERVAL_MS } from '../api/peer-nodes.ts';
import type { NodeContext } from '../segment/context.ts';
import type { PeerMemory } from './peer-memory.ts';
import type { SuspectNode } from './suspect-node.ts';

/** A replaced process counts as running for this long after the last sign of it. */
const RUNNING_FOR_MS = 2 * ALIVE_INTERVAL_MS;
const NEXT_STEP =
  'Switch this machine off. To use it instead of the other one, stop that, and let the address lead here.';

/** A node that was given a seat of the metadata succeeds its last holder, like one that replaces a lost disk. */
export function needsSponsors(ctx: NodeContext): boolean {
  return ctx.isRecovering || ctx.metadata.isCopying;
}

/**
 * Returns whether peers store the caller's incarnation. One that belongs to no cluster and replaces no node has never
 * voted, and must not outrank the disk that failed to mount.
 */
export function isRemembered({ clusterId, incarnation }: ExchangeMemoryRequest): boolean {
  return incarnationCounter(incarnation) >= (clusterId === '' ? REPLACEMENT_STEP : 1);
}

export class Succession {
  readonly #memory: PeerMemory;
  readonly #suspicion: SuspectNode;
  /** The incarnation that the sponsors have stored. */
  #sponsored = '';
  /** The last call of each peer's replaced process. */
  readonly #replaced = new Map<NodeId, { readonly seed: string; readonly untilMs: number }>();
  #runsTwiceUntilMs = 0;

  constructor(memory: PeerMemory, suspicion: SuspectNode) {
    this.#memory = memory;
    this.#suspicion = suspicion;
  }

  runsTwice(ctx: NodeContext): boolean {
    return ctx.now.monotonicMs < this.#runsTwiceUntilMs;
  }

  /** Returns whether the caller has been replaced, and notes that for its successor. */
  noteIfReplaced(ctx: NodeContext, request: ExchangeMemoryRequest): boolean {
    const { nodeId, incarnation } = request;
    if (!isRemembered(request) || !this.#memory.isOutdated(nodeId, incarnation)) return false;
    if (!this.hasRunningPredecessor(ctx, nodeId, ''))
      ctx.log('warn', 'the id of a storage node runs twice: switch off the machine that was replaced', {
        peer: nodeId,
      });
    this.#replaced.set(nodeId, {
      seed: incarnationSeed(incarnation),
      untilMs: ctx.now.monotonicMs + RUNNING_FOR_MS,
    });
    return true;
  }

  hasRunningPredecessor(ctx: NodeContext, peer: NodeId, incarnation: string): boolean {
    const { seed, untilMs = 0 } = this.#replaced.get(peer) ?? {};
    return ctx.now.monotonicMs < untilMs && seed !== incarnationSeed(incarnation);
  }

  /** Takes the reply to a call of this node. */
  onReply(ctx: NodeContext, peer: NodeId, sent: ExchangeMemoryRequest, reply: ExchangeMemoryReply): void {
    if (reply.runsTwice === true) this.#runsTwiceUntilMs = ctx.now.monotonicMs + RUNNING_FOR_MS;
    const isSettled = incarnationCounter(reply.incarnation) > 0;
    const isSponsor = isSettled && isRemembered(sent) && sent.incarnation === ctx.incarnation;
    if (isSponsor && needsSponsors(ctx) && reply.crashVector !== undefined) {
      for (const [node, incarnation] of decodeCrashVector(reply.crashVector).incarnations)
        if (node !== ctx.options.nodeId) this.#memory.takeIncarnation(node, incarnation);
      ctx.persist(this.#memory.takeIncarnationOps(), []);
    }
    this.dropOutdated(ctx);
    if (isSponsor && !this.#memory.isOutdated(peer, reply.incarnation))
      ctx.peerNodes.get(peer).sponsor = reply.incarnation;
  }

  /**
   * Stops the node if `recalled` is later than its own incarnation, and returns whether it did. `recalled` must be
   * a process that may still run.
   */
  stopIfReplaced(ctx: NodeContext, peer: NodeId, recalled: string): boolean {
    // A node that has never voted gives up its incarnation instead.
    const hasVoted = ctx.clusterId !== '' && incarnationCounter(ctx.incarnation) > 0;
    if (!hasVoted || !isLaterIncarnation(recalled, ctx.incarnation)) return false;
    const message = `storage node ${ctx.options.nodeId} runs twice: ${peer} knows a later process with this id, so this one stops. ${NEXT_STEP}`;
    ctx.emit({ kind: 'fatal', code: 'DEPOSED', message });
    return true;
  }

  /** Withdraws the sponsors that have been replaced, and all of them once this node has a new incarnation. */
  dropOutdated(ctx: NodeContext): void {
    for (const node of ctx.peerNodes.all()) {
      if (node.sponsor === null) continue;
      if (this.#sponsored === ctx.incarnation && !this.#memory.isOutdated(node.nodeId, node.sponsor))
        continue;
      node.sponsor = null;
      this.#suspicion.forgetReportsOf(ctx, node.nodeId);
    }
    this.#sponsored = ctx.incarnation;
  }
}
