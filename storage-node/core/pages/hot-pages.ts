/**
 * Keeps frequently changed pages cached and nearly current, so that a read applies only a few records.
 * Coalescing alone runs too rarely for that. While no compute node reads the segment, no page counts as hot (page-chains.ts).
 */
import type { PageNumber } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import { headRun } from '../../../src/timeline/visibility.ts';
import { type CoalesceEnv, partsAt, noteDamage } from './coalesce-env.ts';
import { readPages } from './page-read.ts';
import type { Coroutine } from '../api/coroutine.ts';
import type { Segment } from '../segment/segment.ts';

/** Updates the cached versions of pages whose record chains are long. */
export function* refreshHotPages(env: CoalesceEnv, segment: Segment): Coroutine<void> {
  const manifest = segment.manifest?.value;
  if (manifest === undefined) return;
  const head = headRun(manifest.runs);
  const toRead: PageNumber[] = [];
  let refreshed = 0;
  for (const page of segment.chains.long.taken()) {
    if (segment.suspectPages.covers(page) || isShort(env, segment, page)) continue;
    refreshed += 1;
    if (!renewFromHeld(env, segment, head, page)) toRead.push(page);
    if (refreshed >= env.limits.hotPagesPerTick) break;
  }
  if (toRead.length === 0) return;
  const point = { volume: segment.volume, run: head.id, lsn: segment.settledLsn };
  try {
    yield* readPages(env, point, partsAt(env, segment, head, point.lsn), toRead);
  } catch (error) {
    // A page is damaged, or a clone's parent is missing. Reads of these pages will report the error.
    noteDamage(env, error);
  }
}

function isShort({ cache, limits }: CoalesceEnv, segment: Segment, page: PageNumber): boolean {
  const cached = cache.peek(segment.name, page);
  if (cached === null) return segment.chains.lengthOf(page) < limits.chainRecords;
  return segment.held.countOf(page, cached.lsn) < limits.chainRecords;
}

/** Applies the newest records to the cached version. Returns false unless the head run's records suffice. */
function renewFromHeld({ cache }: CoalesceEnv, segment: Segment, head: Run, page: PageNumber): boolean {
  const cached = cache.get(segment.name, page);
  if (cached === null) return false;
  const next = [...segment.held.recordsOf(page, segment.settledLsn, cached.lsn)].reverse();
  const isOfHead = next[0] !== undefined && next[0].lsn >= head.firstLsn;
  return isOfHead && cache.renew(segment.name, page, head.id, next);
}
