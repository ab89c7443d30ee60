/**
 * Copies the cluster's metadata for a seat (docs/adr/0018-metadata-moves-seat-by-seat.md). As a *learner*, this node copies
 * whenever a compute node asks, while the seat's holder still votes. Once it has been given the seat, it fetches what has
 * changed since. Those requests carry the new place, so a peer has stopped voting with the last holder before it responds.
 *
 * Invariants
 * 1. The node votes only after it has adopted the promises and values of three other seats. Every quorum that counted
 *    an earlier holder of its seat includes one of them.
 * 2. Those three are sponsors (recovery/succession.ts), and responded under the place that is still the newest. What the
 *    node copied as a learner only saves time.
 * 3. The node has then reached their forgetting rounds. An old copy of its own would otherwise revive a register
 *    whose tombstone they have deleted.
 *
 * In the model (test/model/votes.ts), `learnFrom` is the step Learn. After the step Move, `#finish` is the step Copy.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { COPIES, READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { isMetadataKey } from '../../../src/register/metadata.ts';
import type { MetadataPlace } from '../../../src/register/values.ts';
import type { Coroutine } from '../api/coroutine.ts';
import type { NodeContext } from '../segment/context.ts';
import { notifyNodes, type Registers, whyNoVote } from './acceptor.ts';
import { PeerCopy } from './peer-copy.ts';

/** A learner counts as having caught up with a seat for this long. A compute node may take many seconds to ask again. */
const CAUGHT_UP_MS = 30_000;

/** The conditions under which a pass over a peer's registers counts for the seat. */
interface Terms {
  readonly place: MetadataPlace | null;
  readonly sponsor: string | null;
}

interface Source {
  readonly copy: PeerCopy;
  /** This node's forgetting round at the start. On the way to another, it may delete what it has copied. */
  readonly round: number;
  isCalling: boolean;
  /** Null for a learner's pass. */
  terms: Terms | null;
  isComplete: boolean;
  caughtUpAtMs: number;
}

export class SeatCopy {
  readonly #registers: Registers;
  readonly #reachRoundOf: (peer: NodeId) => Coroutine<void>;
  readonly #sources = new Map<NodeId, Source>();

  /** `reachRoundOf` throws unless this node has reached the peer's forgetting round, and deleted what it lists. */
  constructor(registers: Registers, reachRoundOf: (peer: NodeId) => Coroutine<void>) {
    this.#registers = registers;
    this.#reachRoundOf = reachRoundOf;
  }

  /** Starts a learner's pass over each of the seats. Returns with how many of them the node has just caught up. */
  learnFrom(ctx: NodeContext, seats: readonly NodeId[]): number {
    if (seats.length >= COPIES || ctx.metadata.isCopying || whyNoVote(ctx, this.#registers) !== null)
      return 0;
    for (const peer of this.#sources.keys()) if (!seats.includes(peer)) this.#sources.delete(peer);
    const sources = seats.map((peer) => this.#sourceOf(peer));
    for (const source of sources) if (!source.isCalling) ctx.run(learn(ctx, source));
    return sources.filter(({ caughtUpAtMs }) => ctx.now.monotonicMs - caughtUpAtMs < CAUGHT_UP_MS).length;
  }

  /** Each peer is called on its own, so that none that is down delays the vote. */
  onTick(ctx: NodeContext): void {
    if (!ctx.metadata.isCopying || whyNoVote(ctx, this.#registers) !== null) return;
    for (const peer of otherSeats(ctx)) {
      if (ctx.peerNodes.get(peer).sponsor === null || this.#isCounted(ctx, peer)) continue;
      const source = this.#sourceOf(peer);
      if (!source.isCalling) ctx.run(this.#finish(ctx, peer, source));
    }
  }

  *#finish(ctx: NodeContext, peer: NodeId, source: Source): Coroutine<void> {
    if (!areInForce(ctx, peer, source.terms)) source.copy.renew();
    source.terms = { place: ctx.metadata.place, sponsor: ctx.peerNodes.get(peer).sponsor };
    source.isComplete = false;
    source.isCalling = true;
    try {
      yield* source.copy.resume(ctx);
      if (!source.copy.isComplete) return;
      yield* this.#reachRoundOf(peer);
      source.isComplete = true;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    } finally {
      source.isCalling = false;
    }
    this.#voteIfCopied(ctx);
  }

  #voteIfCopied(ctx: NodeContext): void {
    const complete = otherSeats(ctx).filter((peer) => this.#isCounted(ctx, peer));
    if (!ctx.metadata.isCopying || complete.length < READ_QUORUM) return;
    this.#sources.clear();
    ctx.persist([ctx.metadata.markCopied()], []);
    notifyNodes(ctx, this.#registers);
    ctx.log('info', "copied the cluster's metadata", {
      peers: complete.length,
      generation: ctx.metadata.place?.generation,
    });
  }

  #isCounted(ctx: NodeContext, peer: NodeId): boolean {
    const source = this.#sources.get(peer);
    return source?.isComplete === true && areInForce(ctx, peer, source.terms);
  }

  #sourceOf(peer: NodeId): Source {
    const round = this.#registers.round.value.number;
    const known = this.#sources.get(peer);
    if (known?.round === round) return known;
    const copy = new PeerCopy(peer, this.#registers, isMetadataKey);
    const caughtUpAtMs = Number.NEGATIVE_INFINITY;
    const source = { copy, round, isCalling: false, terms: null, isComplete: false, caughtUpAtMs };
    this.#sources.set(peer, source);
    return source;
  }
}

function* learn(ctx: NodeContext, source: Source): Coroutine<void> {
  if (source.copy.isComplete) source.copy.renew();
  source.terms = null;
  source.isCalling = true;
  yield* source.copy.resume(ctx);
  source.isCalling = false;
  if (source.copy.isComplete) source.caughtUpAtMs = ctx.now.monotonicMs;
}

function areInForce(ctx: NodeContext, peer: NodeId, terms: Terms | null): boolean {
  return terms?.place === ctx.metadata.place && terms.sponsor === ctx.peerNodes.get(peer).sponsor;
}

function otherSeats({ metadata, options }: NodeContext): readonly NodeId[] {
  return metadata.members?.filter((peer) => peer !== options.nodeId) ?? [];
}
