/**
 * Repairs suspect pages by replacing their whole stored history with a peer's (`pullPages`), up to this
 * segment's coalesced LSN.
 *
 * A repair runs in *passes*. Each pass copies a few replies from one peer, up to the end of a page, and
 * flushes them before it clears the suspicion. The segment neither coalesces nor collects during a pass, so
 * `coalesced` and the replaced entries do not change. Both run between passes, and what rounds write for
 * suspect pages is replaced with the rest.
 *
 * Invariants
 * 1. A page stops being suspect only when all its entries come from a peer, are verified (page-batch.ts) and
 *    are durable.
 * 2. The copy ends exactly at `coalesced`. Later records are in memory here.
 * 3. The peer's retention value is adopted with the copy, so any history that the peer lacks lies below a GC
 *    horizon that is known here. If the peer has collected beyond `coalesced`, the repair waits for later rounds.
 */
import { TidemarkError, isTidemarkError } from '../../../src/base/errors.ts';
import { NO_LSN, type NodeId, type PageNumber } from '../../../src/log/lsn.ts';
import type { PageCursor, PullPagesReply } from '../../../src/messages/pages.ts';
import type { NodeContext } from '../segment/context.ts';
import { learnFromSource, requireWhole, sourcesOf } from '../members/hydration.ts';
import { type CopyScope, PageBatch } from '../pages/page-batch.ts';
import type { PageInterval } from '../segment/suspect-pages.ts';
import { type Coroutine, callPeer, writeStore, writeStoreDurably } from '../api/coroutine.ts';
import type { Segment } from '../segment/segment.ts';

/** A pass ends after this many replies, once it has completed at least one page. */
const REPLIES_PER_PASS = 4;
const RETRY_PAUSE_MS = 200;

export function isRepairDue(segment: Segment, nowMs: number): boolean {
  if (segment.suspectPages.isEmpty || segment.manifest === null || !segment.isHydrated) return false;
  return !segment.isAtWork && segment.repairs.isDue(nowMs);
}

/** Runs one repair pass against the next peer. */
export function* repairPages(ctx: NodeContext, segment: Segment): Coroutine<void> {
  const interval = wantedOf(segment);
  const peer = segment.repairs.next(sourcesOf(ctx, segment));
  if (interval === null || peer === null) return;
  try {
    const copied = yield* copyFrom(ctx, segment, peer, interval);
    yield* writeStoreDurably([]);
    ctx.persist([segment.suspectPages.settle(copied.first, copied.last)], []);
    segment.repairs.succeed();
    ctx.cache.clear();
    segment.collection.forgetCopies();
    // Heads that rounds computed while the pages were suspect assumed an empty history.
    segment.chains.heads.dropBetween(copied.first, copied.last);
    ctx.log('info', 'repaired suspect pages from a peer', { segment: segment.name, peer, ...copied });
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    ctx.log('warn', 'could not repair suspect pages from a peer', {
      segment: segment.name,
      peer,
      ...interval,
      why: error.message,
    });
    segment.repairs.fail(ctx.now.monotonicMs, RETRY_PAUSE_MS);
  }
}

/** Returns the lowest interval of suspect pages, after discarding those outside the PG. */
function wantedOf(segment: Segment): PageInterval | null {
  const { manifest, pg } = segment;
  if (manifest === null) return null;
  const { pgPages } = manifest.value;
  segment.suspectPages.keepTo(pg * pgPages + 1, (pg + 1) * pgPages);
  return segment.suspectPages.lowest;
}

/** Copies pages from the peer and returns the interval that is now complete. */
function* copyFrom(
  ctx: NodeContext,
  segment: Segment,
  peer: NodeId,
  { first, last }: PageInterval,
): Coroutine<PageInterval> {
  const scope = { first, last, throughLsn: segment.coalesced };
  let cursor: PageCursor | null = null;
  for (let replies = 1; ; replies += 1) {
    // If nothing is coalesced, there is nothing to copy, and any local entries are leftovers.
    const reply: PullPagesReply =
      scope.throughLsn === NO_LSN ? NOTHING : yield* pull(ctx, segment, peer, scope, cursor);
    learnFromSource(ctx, segment, peer, reply);
    requireWhole(segment, peer, reply);
    const manifest = segment.manifest?.value;
    if (manifest === undefined) throw new TidemarkError('BEHIND', `${segment.name} no longer has a manifest`);
    const batch = new PageBatch(ctx, segment, manifest, scope, cursor);
    batch.take(reply);
    // Deletions come first, so that a put of the same key wins.
    yield* writeStore([...(yield* batch.replaced()), ...batch.ops]);
    if (reply.cursor === null) return { first, last };
    cursor = reply.cursor;
    if (replies >= REPLIES_PER_PASS && cursor.page > first)
      return { first, last: (cursor.page - 1) as PageNumber };
  }
}

const NOTHING: PullPagesReply = {
  entries: [],
  cursor: null,
  throughLsn: NO_LSN,
  highestPage: 0,
  manifest: new Uint8Array(0),
  retention: new Uint8Array(0),
  refusal: null,
};

function* pull(
  ctx: NodeContext,
  { volume, pg }: Segment,
  peer: NodeId,
  { first, last, throughLsn }: CopyScope,
  cursor: PageCursor | null,
): Coroutine<PullPagesReply> {
  const body = {
    clusterId: ctx.clusterId,
    volume,
    pg,
    throughLsn,
    atLeastLsn: NO_LSN,
    firstPage: first,
    lastPage: last,
    cursor,
    maxBytes: ctx.limits.copyReplyBytes,
  };
  const reply = yield* callPeer(peer, { method: 'pullPages', body });
  if (reply.method !== 'pullPages')
    throw new TidemarkError('UNAVAILABLE', 'the peer sent a response of the wrong type');
  if (reply.body.refusal !== null)
    throw new TidemarkError(reply.body.refusal.code, reply.body.refusal.message);
  if (reply.body.throughLsn !== throughLsn)
    throw new TidemarkError('BEHIND', 'the copy ends at an unexpected LSN');
  return reply.body;
}
