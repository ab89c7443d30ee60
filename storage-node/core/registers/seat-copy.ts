/**
 * Copies the cluster's metadata when this node was given a seat (docs/adr/0018-metadata-moves-seat-by-seat.md). Each
 * request carries the new place, so a peer has stopped voting with the seat's last holder before it responds.
 *
 * Invariants
 * 1. The node votes only after it has adopted the promises and values of three other seats. Every quorum that counted
 *    an earlier holder of its seat includes one of them.
 * 2. Those three are sponsors (recovery/succession.ts), and responded under the place that is still the newest.
 * 3. The node has then reached their forgetting rounds. An old copy of its own would otherwise revive a register
 *    whose tombstone they have deleted.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import { READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { isMetadataKey } from '../../../src/register/metadata.ts';
import type { MetadataPlace } from '../../../src/register/values.ts';
import type { Coroutine } from '../api/coroutine.ts';
import type { NodeContext } from '../segment/context.ts';
import { notifyNodes, type Registers, whyNoVote } from './acceptor.ts';
import { PeerCopy } from './peer-copy.ts';

const RETRY_PAUSE_MS = 250;

interface Source {
  readonly place: MetadataPlace;
  readonly sponsor: string;
  readonly copy: PeerCopy;
  isComplete: boolean;
}

export class SeatCopy {
  readonly #registers: Registers;
  readonly #reachRoundOf: (peer: NodeId) => Coroutine<void>;
  readonly #sources = new Map<NodeId, Source>();
  /** Infinite during an attempt. */
  #attemptAtMs = 0;

  /** `reachRoundOf` throws unless this node has reached the peer's forgetting round, and deleted what it lists. */
  constructor(registers: Registers, reachRoundOf: (peer: NodeId) => Coroutine<void>) {
    this.#registers = registers;
    this.#reachRoundOf = reachRoundOf;
  }

  onTick(ctx: NodeContext): void {
    const { place, isCopying } = ctx.metadata;
    if (place === null || !isCopying || ctx.now.monotonicMs < this.#attemptAtMs) return;
    if (whyNoVote(ctx, this.#registers) !== null) return;
    this.#attemptAtMs = Number.POSITIVE_INFINITY;
    ctx.run(this.#attempt(ctx, place));
  }

  *#attempt(ctx: NodeContext, place: MetadataPlace): Coroutine<void> {
    const peers = place.seats.map(({ nodeId }) => nodeId).filter((peer) => peer !== ctx.options.nodeId);
    for (const peer of ctx.peerNodes.preferUp(peers)) yield* this.#copyFrom(ctx, place, peer);
    this.#attemptAtMs = ctx.now.monotonicMs + RETRY_PAUSE_MS;
    const complete = peers.filter((peer) => this.#validSource(ctx, peer)?.isComplete);
    if (complete.length < READ_QUORUM) return;
    this.#sources.clear();
    ctx.persist([ctx.metadata.markCopied()], []);
    notifyNodes(ctx, this.#registers);
    ctx.log('info', "copied the cluster's metadata", {
      peers: complete.length,
      generation: place.generation,
    });
  }

  *#copyFrom(ctx: NodeContext, place: MetadataPlace, peer: NodeId): Coroutine<void> {
    const { sponsor } = ctx.peerNodes.get(peer);
    if (sponsor === null) return;
    const source = this.#validSource(ctx, peer) ?? {
      place,
      sponsor,
      copy: new PeerCopy(peer, this.#registers, isMetadataKey),
      isComplete: false,
    };
    this.#sources.set(peer, source);
    yield* source.copy.resume(ctx);
    if (source.isComplete || !source.copy.isComplete) return;
    try {
      yield* this.#reachRoundOf(peer);
      source.isComplete = true;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
    }
  }

  #validSource(ctx: NodeContext, peer: NodeId): Source | null {
    const source = this.#sources.get(peer);
    const isValid =
      source?.place === ctx.metadata.place && source.sponsor === ctx.peerNodes.get(peer).sponsor;
    return isValid ? source : null;
  }
}
