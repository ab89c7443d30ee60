/**
 * Keeps one vote for each id while a replaced machine still runs (docs/adr/0016-one-vote-for-each-id.md). A *sponsor* is a
 * peer that has stored this node's incarnation, so that each of its later votes excludes this node's predecessors.
 *
 * Invariants
 * 1. A node that has lost state recovers only from sponsors, and only from their latest incarnations.
 * 2. It takes over their crash vectors, because its predecessor may have been the sponsor of another node.
 * 3. A running node stops when it learns of a successor.
 * 4. A disk that has had a successor takes the id again only if the id's address leads to it.
 */
import { incarnationCounter, incarnationSeed, isLaterIncarnation } from '../../../src/log/incarnation.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { decodeCrashVector } from '../../../src/messages/crash-vector.ts';
import type { ExchangeMemoryReply, ExchangeMemoryRequest } from '../../../src/messages/memory.ts';
import { READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { ALIVE_INTERVAL_MS } from '../api/peer-nodes.ts';
import type { NodeContext } from '../segment/context.ts';
import type { PeerMemory } from './peer-memory.ts';
import type { SuspectNode } from './suspect-node.ts';

/** Peers call a node that has started within this time, if its address leads to it. */
const CALLED_WITHIN_MS = 10_000;
/** A peer's call can overtake its response to this node's question. */
const CALL_LEAD_MS = 1_000;
/** A replaced process counts as running for this long after the last sign of it. */
const RUNNING_FOR_MS = 2 * ALIVE_INTERVAL_MS;
const NEXT_STEP =
  'Switch this machine off. To use it instead of the other one, stop that, and let the address lead here.';

/** A node that was given a seat of the metadata succeeds its last holder, like one that replaces a lost disk. */
export function needsSponsors(ctx: NodeContext): boolean {
  return ctx.isRecovering || ctx.metadata.isCopying;
}

export class Succession {
  readonly #memory: PeerMemory;
  readonly #suspicion: SuspectNode;
  /** For each peer that has a reason to call this node, the time of its last call. */
  readonly #calledAtMs = new Map<NodeId, number>();
  /** The incarnation that the sponsors have stored. */
  #sponsored = '';
  #hasWarned = false;
  /** The last call of each peer's replaced process. */
  readonly #replaced = new Map<NodeId, { readonly seed: string; readonly untilMs: number }>();
  #runsTwiceUntilMs = 0;

  constructor(memory: PeerMemory, suspicion: SuspectNode) {
    this.#memory = memory;
    this.#suspicion = suspicion;
  }

  /** True while this node takes no incarnation, because a successor seems to have its address. */
  isReplaced(ctx: NodeContext): boolean {
    return this.#hasWarned && incarnationCounter(ctx.incarnation) === 0;
  }

  runsTwice(ctx: NodeContext): boolean {
    return this.isReplaced(ctx) || ctx.now.monotonicMs < this.#runsTwiceUntilMs;
  }

  /** Returns whether the caller has been replaced, and notes that for its successor. */
  noteIfReplaced(ctx: NodeContext, { nodeId, incarnation, isReplaced }: ExchangeMemoryRequest): boolean {
    const isStarting = incarnationCounter(incarnation) === 0 && isReplaced !== true;
    if (isStarting || !this.#memory.isOutdated(nodeId, incarnation)) return false;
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

  onCalled(ctx: NodeContext, peer: NodeId): void {
    this.#calledAtMs.set(peer, ctx.now.monotonicMs);
    this.#dropOutdated(ctx);
  }

  /** Takes the reply to a call that this node made as incarnation `sentAs`. */
  onReply(ctx: NodeContext, peer: NodeId, sentAs: string, reply: ExchangeMemoryReply): void {
    if (reply.runsTwice === true) this.#runsTwiceUntilMs = ctx.now.monotonicMs + RUNNING_FOR_MS;
    const isSettled = incarnationCounter(reply.incarnation) > 0;
    if (isSettled && reply.sharesNothing !== true && !this.#calledAtMs.has(peer))
      this.#calledAtMs.set(peer, Number.NEGATIVE_INFINITY);
    const isSponsor = isSettled && incarnationCounter(sentAs) > 0 && sentAs === ctx.incarnation;
    if (isSponsor && needsSponsors(ctx) && reply.crashVector !== undefined) {
      for (const [node, incarnation] of decodeCrashVector(reply.crashVector).incarnations)
        if (node !== ctx.options.nodeId) this.#memory.takeIncarnation(node, incarnation);
      ctx.persist(this.#memory.takeIncarnationOps(), []);
    }
    this.#dropOutdated(ctx);
    if (isSponsor && !this.#memory.isOutdated(peer, reply.incarnation))
      ctx.peerNodes.get(peer).sponsor = reply.incarnation;
  }

  /**
   * Stops the node if `recalled` is later than its own incarnation, and returns whether it did. `recalled` must be
   * a process that may still run.
   */
  stopIfReplaced(ctx: NodeContext, peer: NodeId, recalled: string): boolean {
    if (!isLaterIncarnation(recalled, ctx.incarnation)) return false;
    const message = `storage node ${ctx.options.nodeId} runs twice: ${peer} knows a later process with this id, so this one stops. ${NEXT_STEP}`;
    ctx.emit({ kind: 'fatal', code: 'DEPOSED', message });
    return true;
  }

  /**
   * Returns whether the peers' calls arrive here. If they do not, the successor may still be running. The address may
   * have moved while this node was starting, so calls from long before it learned of the successor prove nothing.
   */
  isAddressed(ctx: NodeContext, learnedAtMs: number): boolean {
    const callers = [...this.#calledAtMs.values()].filter(
      (atMs) => atMs >= learnedAtMs - CALL_LEAD_MS,
    ).length;
    if (callers >= Math.min(READ_QUORUM, this.#calledAtMs.size / 2)) return true;
    if (!this.#hasWarned && ctx.now.monotonicMs - ctx.startedAtMs > CALLED_WITHIN_MS) {
      this.#hasWarned = true;
      const message = `storage node ${ctx.options.nodeId} has been replaced and does not vote: its peers know a later process with this id, and their calls do not arrive here`;
      ctx.log('error', message, { nextStep: NEXT_STEP });
    }
    return false;
  }

  #dropOutdated(ctx: NodeContext): void {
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
