/**
 * Flushes the store and determines which part of the log is no longer needed. That part may be deleted
 * (collect.ts) and its runs sealed (src/timeline/sealed-runs.ts). Until a flush, the store can lose its
 * newest rounds, which must then be redone from the log. Each segment tracks its own flushed LSN (`flushedLsn`)
 * and learns its peers' from their summaries.
 *
 * Invariants
 * 1. Flushed data survives a simultaneous power failure of all nodes.
 * 2. A run can be sealed only when all its records are flushed in page form here and on every peer that may
 *    still return for its log (collect.ts).
 */
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import { isSealed } from '../../../src/log/run.ts';
import { closingTail } from '../../../src/timeline/visibility.ts';
import type { NodeContext } from '../segment/context.ts';
import { peersOf } from '../segment/manifests.ts';
import type { CoreLimits } from '../api/limits.ts';
import { type Coroutine, writeStoreDurably } from '../api/coroutine.ts';
import type { Segment } from '../segment/segment.ts';
import { isWaitedFor } from './collect.ts';

/** Returns whether a flush would release enough runs or log, or is needed for runs already sealed. */
export function isFlushDue(segment: Segment, { flushAfterRuns, flushAfterLogBytes }: CoreLimits): boolean {
  const { manifest, hydration, coalesced, flushedLsn, sealedTail, pg, log } = segment;
  if (manifest === null || hydration !== null || coalesced === flushedLsn) return false;
  if (sealedTail > flushedLsn || log.unflushedGarbageBytes >= flushAfterLogBytes) return true;
  const { runs } = manifest.value;
  let count = 0;
  for (let index = runs.length - 1; index >= 0 && count < flushAfterRuns; index -= 1) {
    const run = runs[index];
    if (run === undefined || isSealed(run)) break;
    const tail = closingTail(run, pg);
    if (tail === null) continue;
    if (tail <= flushedLsn) break;
    if (tail <= coalesced) count += 1;
  }
  return count >= flushAfterRuns;
}

/** Flushes the store once for all of these segments. */
export function* flush(segments: readonly Segment[]): Coroutine<void> {
  const before = segments.map((segment) => {
    const { coalesced, log } = segment;
    return { segment, coalesced, neededFrom: log.neededFrom };
  });
  yield* writeStoreDurably([]);
  for (const { segment, coalesced, neededFrom } of before) segment.noteFlushed(coalesced, neededFrom);
}

/** Returns the LSN up to which runs may be sealed, as far as this segment knows. */
export function sealableLsn(ctx: NodeContext, segment: Segment): Lsn {
  const { manifest, pg, flushedLsn, isQuarantined, suspectPages } = segment;
  if (manifest === null || isQuarantined || !suspectPages.isEmpty) return NO_LSN;
  if (manifest.bytes.length > ctx.limits.sealWaitManifestBytes) return flushedLsn;
  const { limits, startedAtMs, logBudget, now } = ctx;
  const env = { limits, startedAtMs, logBudget, nowMs: now.monotonicMs };
  const peers = peersOf(manifest.value, pg, ctx.options.nodeId).filter((peer) =>
    isWaitedFor(env, segment, peer),
  );
  return Math.min(flushedLsn, ...peers.map((peer) => segment.peers.flushedOf(peer))) as Lsn;
}
