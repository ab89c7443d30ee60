/**
 * Schedules a node's background work. On every tick each segment gets a bounded share, so that requests are
 * handled in between. Each task's own file decides when it is due; this file decides what runs concurrently.
 */
import { isTidemarkError } from '../../src/base/errors.ts';
import type { KvRange } from '../../src/env/env.ts';
import { gossipIfDue } from './members/gossip.ts';
import { beginHydration, copyPages, isCopyDue } from './members/hydration.ts';
import { lacksSealed, removeData } from './members/membership.ts';
import {
  areRoundsObsolete,
  coalesceRound,
  forgetRounds,
  isBacklogFull,
  isRoundDue,
} from './pages/coalesce.ts';
import { type CollectEnv, collect, isCollectionDue, reclaimAllPages } from './pages/collect.ts';
import { refreshHotPages } from './pages/hot-pages.ts';
import { isFlushDue, flush } from './pages/flush.ts';
import { isRepairDue, repairPages } from './scrub/repair.ts';
import type { Coroutine } from './api/coroutine.ts';
import type { Work } from './segment/background-work.ts';
import type { NodeContext } from './segment/context.ts';
import type { Segment } from './segment/segment.ts';
import { learnStoredPages } from './segment/stored-pages.ts';

/** The delay before background work resumes after it hit damage. */
const RETRY_PAUSE_MS = 1_000;
/** On a node with more segments than this, those of closed volumes take turns. Each gets every tenth tick at least. */
const SEGMENTS_PER_TICK = 100;
const MAX_STRIDE = 10;

export class Background {
  readonly #ctx: NodeContext;
  #isFlushing = false;
  #ticks = 0;

  constructor(ctx: NodeContext) {
    this.#ctx = ctx;
  }

  /** `isSettled` is true once the peers have reported what this node may have lost. */
  onTick(isSettled: boolean): void {
    const ctx = this.#ctx;
    const segments = [...ctx.segments.all()];
    const stride = Math.min(MAX_STRIDE, Math.ceil(segments.length / SEGMENTS_PER_TICK));
    this.#ticks += 1;
    const inTurn = segments.filter(
      ({ volume }, index) => (index + this.#ticks) % stride === 0 || ctx.leases.primaryOf(volume) !== null,
    );
    if (!this.#isFlushing && inTurn.some((segment) => isFlushDue(segment, ctx.limits))) {
      this.#isFlushing = true;
      ctx.run(this.#flushing(segments));
    }
    limitPageHeads(segments, ctx.limits.nodePageHeads);
    const collectEnv = this.#collectEnv();
    for (const segment of inTurn) {
      if (isSettled && lacksSealed(segment))
        beginHydration(ctx, segment, `runs are sealed up to ${segment.sealedTail}`);
      if (isSettled) gossipIfDue(ctx, segment);
      if (!segment.work.isPaused(ctx.now.monotonicMs)) this.#workOn(segment, collectEnv);
    }
  }

  #workOn(segment: Segment, collectEnv: CollectEnv): void {
    const ctx = this.#ctx;
    const { limits } = ctx;
    const nowMs = ctx.now.monotonicMs;
    const { work, hydration } = segment;
    if (segment.isRemovalDue) this.#begin(segment, 'deletion', removeData(ctx, segment));
    if (hydration !== null && isCopyDue(ctx, segment))
      this.#begin(segment, 'hydration', copyPages(ctx, segment, hydration));
    if (ctx.freeSpace === 'enough' && isRepairDue(segment, nowMs))
      this.#begin(segment, 'repair', repairPages(ctx, segment));
    if (segment.storedPages.isLearningDue && !work.isRunning('looking for pages'))
      this.#begin(segment, 'looking for pages', learnStoredPages(segment));
    if (!segment.isInForce) return;
    if (ctx.freeSpace !== 'gone' && isRoundDue(segment, limits, nowMs))
      this.#begin(segment, 'coalescing', this.#coalescing(segment));
    if (ctx.freeSpace !== 'gone' && areRoundsObsolete(segment))
      this.#begin(segment, 'coalescing', forgetRounds(ctx, segment));
    if (!segment.isDropped && !segment.chains.long.isEmpty && !work.isRunning('freshening'))
      this.#begin(segment, 'freshening', refreshHotPages(ctx, segment));
    if (ctx.isShortOfSpace) reclaimAllPages(collectEnv, segment);
    if (isCollectionDue(collectEnv, segment)) {
      work.collectNotBefore(nowMs + limits.collectIntervalMs);
      this.#begin(segment, 'collection', collect(collectEnv, segment));
    }
  }

  #begin(segment: Segment, work: Work, coroutine: Coroutine<unknown>): void {
    segment.work.begin(work);
    this.#ctx.run(this.#guarded(segment, work, coroutine));
  }

  /** Runs a task. If it hits damage, logs the error and pauses the segment's background work. */
  *#guarded(segment: Segment, work: Work, coroutine: Coroutine<unknown>): Coroutine<void> {
    const ctx = this.#ctx;
    try {
      yield* coroutine;
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      ctx.log('error', `${work} failed`, { segment: segment.name, code: error.code, why: error.message });
      segment.work.pause(ctx.now.monotonicMs + RETRY_PAUSE_MS);
    } finally {
      segment.work.end(work);
    }
  }

  /** Runs rounds while the backlog fills one. Each waits for the store, which lets foreground work run. */
  *#coalescing(segment: Segment): Coroutine<void> {
    const ctx = this.#ctx;
    do {
      if (!(yield* coalesceRound(ctx, segment, ctx.now.monotonicMs))) return;
    } while (segment.isInForce && isBacklogFull(segment, ctx.limits));
  }

  *#flushing(segments: readonly Segment[]): Coroutine<void> {
    yield* flush(segments);
    this.#isFlushing = false;
  }

  #collectEnv(): CollectEnv {
    const ctx = this.#ctx;
    return {
      nodeId: ctx.options.nodeId,
      values: ctx.values,
      limits: ctx.limits,
      nowMs: ctx.now.monotonicMs,
      startedAtMs: ctx.startedAtMs,
      markPagesSuspect: ctx.markPagesSuspect.bind(ctx),
      reclaim: (ranges: readonly KvRange[]) => ctx.emit({ kind: 'reclaim', ranges }),
    };
  }
}

/** Every segment loses the same share, so the heads of idle segments dwindle while busy ones store new heads. */
function limitPageHeads(segments: readonly Segment[], maxHeads: number): void {
  const count = segments.reduce((sum, { chains }) => sum + chains.heads.size, 0);
  if (count <= maxHeads) return;
  for (const { chains } of segments) chains.heads.dropOldest(1 - maxHeads / count);
}
