/**
 * Asks the metadata nodes whether a register still exists. A committed value is on four of them, so any three
 * include one that has it. A node that has lost state or missed a round refuses, and does not count.
 *
 * `members` are those of a forgetting round. Once the metadata has moved, its newest place counts instead.
 */
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import { MAX_REGISTER_BYTES } from '../../../src/base/limits.ts';
import { NO_EPOCH } from '../../../src/log/epoch.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { AcceptedRegister } from '../../../src/messages/registers.ts';
import { NO_VOLUME } from '../../../src/messages/status.ts';
import { READ_QUORUM } from '../../../src/quorum/quorum.ts';
import { type Coroutine, callPeer } from '../api/coroutine.ts';
import type { PeerReply, PeerRequest } from '../api/effects.ts';
import type { NodeContext } from '../segment/context.ts';

/** A node that failed a call is asked only if the others do not suffice, for this long. */
const AVOIDED_MS = 30_000;

export class Witnesses {
  readonly #avoidedUntilMs = new Map<NodeId, number>();

  /** Returns a value that one of the members has accepted, or null if none has any. Throws UNAVAILABLE. */
  *find(ctx: NodeContext, members: readonly NodeId[], key: string): Coroutine<AcceptedRegister | null> {
    const body = { key, ballot: NO_EPOCH, metadata: ctx.metadata.stamp };
    let empty = 0;
    for (const peer of this.#inOrder(ctx, members)) {
      if (empty >= READ_QUORUM && this.#isAvoided(ctx, peer)) break;
      const reply = yield* this.#call(ctx, peer, (clusterId) => ({
        method: 'registerPrepare',
        body: { clusterId, ...body },
      }));
      if (reply?.method !== 'registerPrepare' || reply.body.refusal !== null) continue;
      const { acceptedBallot: ballot, acceptedVersion: version, acceptedValue: value } = reply.body;
      if (ballot !== null) return { key, ballot, version, value };
      empty += 1;
    }
    if (empty >= READ_QUORUM && ctx.metadata.stamp === body.metadata) return null;
    throw tooFew();
  }

  /** Returns the keys that no member has, and calls `onFound` for each of the others. Throws UNAVAILABLE. */
  *findAbsent(
    ctx: NodeContext,
    members: readonly NodeId[],
    keys: readonly string[],
    onFound: (found: AcceptedRegister) => void,
  ): Coroutine<ReadonlySet<string>> {
    const absent = new Set(keys);
    const visit = (found: AcceptedRegister | null): void => {
      if (found !== null && absent.delete(found.key)) onFound(found);
    };
    // One member's scan only saves calls. It may lack a register that exists.
    if (absent.size > 0) yield* this.#scan(ctx, members, visit);
    for (const key of [...absent]) visit(yield* this.find(ctx, members, key));
    return absent;
  }

  /** Visits the values of one member, or of several if one fails on the way. Throws UNAVAILABLE. */
  *#scan(
    ctx: NodeContext,
    members: readonly NodeId[],
    visit: (found: AcceptedRegister) => void,
  ): Coroutine<void> {
    let after = '';
    for (const peer of this.#inOrder(ctx, members)) {
      for (;;) {
        const body = { prefix: '', after, maxBytes: MAX_REGISTER_BYTES, metadata: ctx.metadata.stamp };
        const reply = yield* this.#call(ctx, peer, (clusterId) => ({
          method: 'registerScan',
          body: { clusterId, ...body },
        }));
        if (reply?.method !== 'registerScan' || reply.body.refusal !== null) break;
        for (const entry of reply.body.entries) visit(entry);
        const last = reply.body.entries.at(-1);
        if (reply.body.done || last === undefined) return;
        after = last.key;
      }
    }
    throw tooFew();
  }

  #inOrder(ctx: NodeContext, members: readonly NodeId[]): readonly NodeId[] {
    const rank = (peer: NodeId): number => Number(this.#isAvoided(ctx, peer));
    const seated = ctx.metadata.members ?? members;
    return seated.filter((peer) => peer !== ctx.options.nodeId).sort((a, b) => rank(a) - rank(b));
  }

  #isAvoided(ctx: NodeContext, peer: NodeId): boolean {
    return ctx.now.monotonicMs < (this.#avoidedUntilMs.get(peer) ?? Number.NEGATIVE_INFINITY);
  }

  /** Later lookups avoid the peer while the call is in flight, so a peer that hangs delays only one of them. */
  *#call(
    ctx: NodeContext,
    peer: NodeId,
    requestFor: (clusterId: string) => PeerRequest,
  ): Coroutine<PeerReply | null> {
    this.#avoidedUntilMs.set(peer, ctx.now.monotonicMs + AVOIDED_MS);
    try {
      const reply = yield* callPeer(peer, requestFor(ctx.clusterId || (yield* clusterIdOf(peer))));
      this.#avoidedUntilMs.delete(peer);
      if ('refusal' in reply.body) ctx.learnMetadata(reply.body.refusal?.metadata);
      return reply;
    } catch (error) {
      if (!isTidemarkError(error, 'UNAVAILABLE')) throw error;
      return null;
    }
  }
}

/** A node that was never added to the cluster has no id of its own, but its peers may report to it. */
function* clusterIdOf(peer: NodeId): Coroutine<string> {
  const reply = yield* callPeer(peer, { method: 'status', body: { clusterId: '', onlyVolume: NO_VOLUME } });
  return reply.method === 'status' ? reply.body.clusterId : '';
}

function tooFew(): TidemarkError {
  return new TidemarkError('UNAVAILABLE', 'fewer than three metadata nodes report which volumes exist');
}
