/**
 * Hydration gives a segment the history of its PG. It is needed by a newcomer to a changed PG, a segment
 * whose data is lost or damaged beyond what records can repair, a segment that has fallen behind the start of
 * its peers' logs, and a clone's base.
 *
 * 1. *Copy.* All stored pages are copied from one peer as of one LSN (`throughLsn`, the first source's
 *    coalesced LSN), page by page from a cursor (page-copies.ts). The batch that advances the cursor also
 *    replaces the local entries that it passes, so nothing is deleted before its replacement arrives. The
 *    source can change at any cursor, and a restart resumes from the last one. The next reply is fetched while one is
 *    being stored. If the sources have collected their history beyond `throughLsn`, the copy starts again.
 * 2. *Rebase.* The pages are flushed, and the log continues from `throughLsn`.
 * 3. *Catch up.* As after damage, gossip runs until the segment holds everything that three intact members
 *    held when asked after the copy, and it adopts their highest promise. Only then is it hydrated: its
 *    missing records count as evidence, it serves reads, and it counts toward quorums.
 *
 * Invariants
 * 1. The hard state records the need for hydration before the segment could be mistaken for complete, and
 *    until it is complete.
 * 2. The stored progress is written together with the pages and is never ahead of them.
 * 3. Every copied entry is verified (page-batch.ts).
 * 4. During the copy, the segment does not coalesce, collect or serve reads.
 */
import { TidemarkError, isTidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, NO_LSN, type NodeId, type PageNumber } from '../../../src/log/lsn.ts';
import type { PageCursor, PullPagesReply } from '../../../src/messages/pages.ts';
import { decodeRetention } from '../../../src/register/codec.ts';
import { neededBaseOf } from './bases.ts';
import type { NodeContext } from '../segment/context.ts';
import type { Hydration } from '../segment/hydration-state.ts';
import { COMMIT_INDEX } from '../api/keys.ts';
import type { StoreOp } from '../api/rows.ts';
import type { HydrationProgress } from '../api/values.ts';
import { adoptManifest, freshHydrationId, keepBases } from './membership.ts';
import { gossipPeers } from './gossip-needs.ts';
import { PageBatch } from '../pages/page-batch.ts';
import {
  type Coroutine,
  readRange,
  receiveFromPeer,
  type SentCall,
  sendToPeer,
  writeStore,
  writeStoreDurably,
} from '../api/coroutine.ts';
import type { Segment } from '../segment/segment.ts';

/** Starts hydrating a segment whose local data is insufficient. */
export function beginHydration(ctx: NodeContext, segment: Segment, why: string): void {
  ctx.log('warn', 'a segment needs hydration', { segment: segment.name, why });
  ctx.cache.dropSegment(segment.name);
  ctx.persist(segment.hydrate(freshHydrationId(ctx)), []);
}

export function isCopyDue(ctx: NodeContext, segment: Segment): boolean {
  const { hydration } = segment;
  if (ctx.freeSpace !== 'enough') return false;
  if (hydration === null || segment.quarantine?.kind !== 'hydrating') return false;
  // Wait for earlier rounds, collections and repairs, including those of the segment that this one replaced:
  // they would write data based on the old state.
  if (segment.isAtWork || segment.isBeingBulkLoaded) return false;
  return hydration.sources.isDue(ctx.now.monotonicMs);
}

/** Copies pages until the copy ends, fails, hits the rate limit or runs short of disk space. It is called again to continue. */
export function* copyPages(ctx: NodeContext, segment: Segment, hydration: Hydration): Coroutine<void> {
  const { sources } = hydration;
  hydration.begin(ctx.now.monotonicMs);
  ctx.copies.in += 1;
  try {
    const source = sources.next(sourcesOf(ctx, segment));
    if (source === null) {
      sources.waitUntil(ctx.now.monotonicMs + ctx.limits.copyRetryMs);
      return;
    }
    let next: SentCall | null = null;
    while (segment.hydration === hydration && !hydration.isCopied && ctx.freeSpace === 'enough') {
      next = yield* copyNext(ctx, segment, hydration, source, next);
      sources.succeed();
      if (next === null && !sources.isDue(ctx.now.monotonicMs)) return;
    }
  } catch (error) {
    if (!isTidemarkError(error)) throw error;
    const fields = { segment: segment.name, code: error.code, why: error.message };
    // A busy source is no fault, and its turn comes soon.
    if (error.code === 'OVERLOADED') sources.succeed();
    if (error.code === 'GONE') hydration.noteOvertaken();
    if (!sources.fail(ctx.now.monotonicMs, ctx.limits.copyRetryMs))
      ctx.log('info', 'trying another source of pages', fields);
    else if (hydration.isOvertaken) {
      ctx.log('warn', 'no peer has the history at which a copy of pages began; starting it again', fields);
      hydration.startOver();
    } else ctx.log('warn', 'no peer has supplied the pages of a segment; will retry less often', fields);
  } finally {
    ctx.copies.in -= 1;
  }
}

/** Returns the nodes that may have the data that this segment lacks. */
export function sourcesOf(ctx: NodeContext, segment: Segment): readonly NodeId[] {
  const hosts = segment.isInForce ? gossipPeers(ctx, segment) : (neededBaseOf(ctx, segment)?.hosts ?? []);
  return ctx.peerNodes.preferUp(hosts.filter((host) => host !== ctx.options.nodeId));
}

/**
 * Returns the lowest LSN that a copy must reach: for a base, its clones' branch points. Like a member's copy,
 * it actually ends at the source's coalesced LSN. That is a record from which the log can continue if this
 * node later becomes a member.
 */
function wantedLsn(ctx: NodeContext, segment: Segment): Lsn {
  return segment.isInForce ? NO_LSN : (neededBaseOf(ctx, segment)?.throughLsn ?? NO_LSN);
}

/**
 * Fetches and stores one reply, for which `sent` may have asked already. Returns the request for the next one, unless the
 * copy has ended or has hit the rate limit. Throws if the source cannot be used now.
 */
function* copyNext(
  ctx: NodeContext,
  segment: Segment,
  hydration: Hydration,
  source: NodeId,
  sent: SentCall | null,
): Coroutine<SentCall | null> {
  const { volume, pg } = segment;
  const isFirst = hydration.cursor === null;
  const atLeastLsn = isFirst ? wantedLsn(ctx, segment) : NO_LSN;
  // The first source fixes the LSN of the copy; later sources must serve the same LSN.
  const request = (cursor: PageCursor | null): Coroutine<SentCall> => {
    const lsns =
      cursor === null
        ? { throughLsn: NO_LSN, atLeastLsn }
        : { throughLsn: hydration.throughLsn ?? NO_LSN, atLeastLsn: NO_LSN };
    const range = { firstPage: 0, lastPage: 0, cursor, maxBytes: ctx.limits.copyReplyBytes };
    return sendToPeer(source, {
      method: 'pullPages',
      body: { clusterId: ctx.clusterId, volume, pg, ...lsns, ...range },
    });
  };
  const response = yield* receiveFromPeer(sent ?? (yield* request(hydration.cursor)));
  if (response.method !== 'pullPages' || segment.hydration !== hydration) return null;
  const { body: reply } = response;
  if (reply.refusal !== null)
    throw new TidemarkError(reply.refusal.code, `${source}: ${reply.refusal.message}`);
  learnFromSource(ctx, segment, source, reply);
  if (segment.hydration !== hydration) return null;
  requireWhole(segment, source, reply);
  const manifest = segment.manifest?.value;
  if (manifest === undefined) throw new TidemarkError('BEHIND', `${segment.name} has no manifest yet`);
  settleThrough(segment, hydration, reply.throughLsn);
  if (isFirst) hydration.prove(Math.max(atLeastLsn, reply.throughLsn) as Lsn);

  const first = (pg * manifest.pgPages + 1) as PageNumber;
  const scope = { first, last: COMMIT_INDEX, throughLsn: reply.throughLsn };
  const batch = new PageBatch(ctx, segment, manifest, scope, hydration.cursor);
  batch.take(reply);
  hydration.charge(batch.bytes, ctx.limits.copyBytesPerSecond, ctx.now.monotonicMs);
  const mayGoOn = reply.cursor !== null && hydration.sources.isDue(ctx.now.monotonicMs);
  const next = mayGoOn ? yield* request(reply.cursor) : null;
  const ops = [...(yield* batch.replaced()), ...batch.ops];
  if (segment.hydration !== hydration) return null;
  const highestPage = Math.max(hydration.highestPage, batch.highestPage);
  const copiedBytes = hydration.copiedBytes + batch.bytes;
  const moved = { ...hydration.progress, cursor: reply.cursor, highestPage, copiedBytes };
  ops.push({
    type: 'put',
    key: segment.keys.hydration,
    value: ctx.values.encodeHydration(segment.keys.hydration, moved),
  });
  if (reply.cursor !== null) yield* writeStore(ops);
  else yield* flush(ctx, segment, hydration, ops, moved);
  hydration.moveTo(moved, reply.highestPage);
  if (reply.cursor === null && segment.hydration === hydration) switchToCopy(ctx, segment, hydration);
  return next;
}

/**
 * Adopts the source's manifest and retention value. Its GC horizon must apply here before we serve pages that
 * it has collected up to that horizon.
 */
export function learnFromSource(
  ctx: NodeContext,
  segment: Segment,
  source: NodeId,
  reply: PullPagesReply,
): void {
  const ops = reply.manifest.length === 0 ? [] : adoptManifest(ctx, segment, source, reply.manifest);
  if (reply.retention.length > 0) {
    const retention = decodeRetention(reply.retention);
    if (retention.volume !== segment.volume)
      throw new TidemarkError('CORRUPT', `${source} sent a retention value of ${retention.volume}`);
    ops.push(...segment.learnRetention(retention, new Uint8Array(reply.retention)));
  }
  if (ops.length > 0) ctx.persist(ops, []);
}

/** Throws GONE if the log could not continue on the reply's pages. A base takes no log, and needs only what is pinned. */
export function requireWhole(segment: Segment, source: NodeId, reply: PullPagesReply): void {
  if (reply.isOvertaken === true && segment.isInForce)
    throw new TidemarkError('GONE', `${source} has collected its history beyond ${reply.throughLsn}`);
}

/** Fixes the LSN of the copy as reported by the first source. The local data must not be newer. */
function settleThrough(segment: Segment, hydration: Hydration, throughLsn: Lsn): void {
  if (hydration.cursor !== null && hydration.throughLsn !== throughLsn)
    throw new TidemarkError(
      'CORRUPT',
      `the source has pages as of ${throughLsn} instead of ${hydration.throughLsn}`,
    );
  if (throughLsn < segment.coalesced)
    throw new TidemarkError(
      'BEHIND',
      `the source has pages through ${throughLsn}, but the local pages reach ${segment.coalesced}`,
    );
  if (segment.isInForce && throughLsn < segment.sealedTail)
    throw new TidemarkError(
      'BEHIND',
      `the source has pages through ${throughLsn}, not yet through ${segment.sealedTail}`,
    );
  hydration.settleThrough(throughLsn);
}

/** Flushes the completed copy, with the LSN from which the log continues. */
function* flush(
  ctx: NodeContext,
  segment: Segment,
  hydration: Hydration,
  ops: StoreOp[],
  moved: HydrationProgress,
): Coroutine<void> {
  const { keys } = segment;
  const { throughLsn, highestPage, copiedBytes } = moved;
  for (const { key } of yield* readRange(keys.rounds())) ops.push({ type: 'del', key });
  const progress = {
    vdl: Math.max(hydration.provenLsn, throughLsn) as Lsn,
    tail: throughLsn,
    collected: NO_LSN,
    storedBytes: segment.log.bytes,
    pageBytes: copiedBytes,
    highestPage,
    roundsFrom: throughLsn,
    roundsThrough: throughLsn,
  };
  ops.push({ type: 'put', key: keys.progress, value: ctx.values.encodeProgress(keys.progress, progress) });
  const copied = { ...moved, isCopied: true };
  ops.push({ type: 'put', key: keys.hydration, value: ctx.values.encodeHydration(keys.hydration, copied) });
  // The next segments copy meanwhile, so that many small ones share a flush.
  ctx.copies.in -= 1;
  yield* writeStoreDurably(ops);
  ctx.copies.in += 1;
}

/** Lets the log continue from a copy that has been flushed. */
function switchToCopy(ctx: NodeContext, segment: Segment, hydration: Hydration): void {
  const { throughLsn, highestPage } = hydration.progress;
  ctx.cache.dropSegment(segment.name);
  segment.collection.forgetCopies();
  ctx.persist(segment.rebase(throughLsn, highestPage), []);
  keepBases(ctx);
  ctx.log('info', 'copied all pages', {
    segment: segment.name,
    throughLsn,
    bytes: hydration.copiedBytes,
    tookMs: Math.round(ctx.now.monotonicMs - (hydration.startedAtMs ?? 0)),
  });
}
