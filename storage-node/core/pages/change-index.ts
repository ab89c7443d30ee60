/**
 * The change index lists the pages that changed between two LSNs, so that the cost of a diff depends on the
 * size of the change and not of the volume. Records in memory are read directly. Each coalescing round writes
 * one entry with its pages, at about six bytes per page.
 *
 * Each entry names the end of the previous round, so any hole is detected, whether it comes from garbage
 * collection, hydration or data loss. The query then scans the page entries instead. That is slower but
 * equally correct, because a change is kept there as long as a read point can see it. The index is therefore
 * never copied or repaired.
 *
 * Invariants
 * 1. The result includes every page with a record in the range that a pinned read point, or one at or above
 *    the GC horizon, could see. It may include other pages too.
 * 2. Entries are collected with the history below the GC horizon, except for those that follow a pin.
 */
import { TidemarkError, tryOr } from '../../../src/base/errors.ts';
import type { KvOp, KvRange } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import type { ChangedPagesRequest } from '../../../src/messages/history.ts';
import type { NodeContext, Request } from '../segment/context.ts';
import { BUNDLE, LAST_PAGE, after, parsePageKey, trailingLsn } from '../api/keys.ts';
import { PageDamage, decodedFor } from './page-damage.ts';
import type { PageStretch } from '../segment/page-stretch.ts';
import {
  type Entries,
  type Portion,
  type Coroutine,
  readPortion,
  readRange,
  writeStore,
} from '../api/coroutine.ts';
import { noSegment, refusalOf, refuse } from '../api/refusals.ts';
import type { Segment } from '../segment/segment.ts';
import type { PageSpan, RoundChanges, ValueCodec } from '../api/values.ts';

/** Each page number takes at most five bytes, so a reply stays well below the message size limit. */
const MAX_PAGES_PER_REPLY = 100_000;
/** Entries read from the store in one step. */
const ENTRIES_PER_QUERY = 64;

interface LsnRange {
  readonly afterLsn: Lsn;
  readonly throughLsn: Lsn;
}

/** Returns the write of one coalescing round's index entry. */
export function changeOps(
  { values }: { readonly values: ValueCodec },
  segment: Segment,
  round: { readonly fromLsn: Lsn; readonly endLsn: Lsn },
  pages: ReadonlyMap<PageNumber, PageStretch>,
  ofRows: readonly PageSpan[] = [],
): KvOp[] {
  const spans = [...ofRows];
  for (const [page, { length, firstLsn, lastLsn }] of pages) {
    if (length > 0) spans.push({ page, firstLsn, lastLsn });
  }
  spans.sort(byPage);
  const key = segment.keys.changes(round.endLsn);
  return [{ type: 'put', key, value: values.encodeChanges(key, { fromLsn: round.fromLsn, spans }) }];
}

function byPage(a: PageSpan, b: PageSpan): number {
  return a.page - b.page;
}

/** Deletes the entries that lie below both the GC horizon and every pin. */
export function* collectChanges(segment: Segment, floor: Lsn, batch: number): Coroutine<void> {
  const pins = segment.retention?.pins ?? [];
  const oldest = Math.min(
    floor,
    ...pins.filter(({ point }) => point.volume === segment.volume).map(({ point }) => point.lsn),
  );
  if (oldest <= 1) return;
  for (;;) {
    const range = segment.keys.changesBetween(NO_LSN, (oldest - 1) as Lsn);
    const entries = yield* readRange({ ...range, limit: batch });
    if (entries.length === 0) return;
    yield* writeStore(entries.map(({ key }) => ({ type: 'del', key })));
  }
}

/** Handles `changedPages`. Bases respond too, because a diff of a clone also queries its parent. */
export function onChangedPages(ctx: NodeContext, { to, body }: Request<'changedPages'>): void {
  const segment = ctx.segments.kept(body.volume, body.pg);
  if (segment === null) ctx.reply(to, refuse({ method: 'changedPages', body }, noSegment(body), ctx));
  else ctx.run(respond(ctx, segment, { to, body }));
}

function* respond(
  ctx: NodeContext,
  segment: Segment,
  { to, body }: Request<'changedPages'>,
): Coroutine<void> {
  try {
    checkWhole(segment, body);
    const all = yield* changedPages(ctx.values, segment, body);
    const pages = [...all].filter((page) => page > body.afterPage).sort((a, b) => a - b);
    const done = pages.length <= MAX_PAGES_PER_REPLY;
    const reply = { pages: pages.slice(0, MAX_PAGES_PER_REPLY), done, refusal: null };
    ctx.reply(to, { method: 'changedPages', body: reply });
  } catch (error) {
    const because = refusalOf(error);
    if (error instanceof PageDamage) ctx.markPagesSuspect(segment, error.page, error.page, because.message);
    ctx.reply(to, refuse({ method: 'changedPages', body }, because, ctx));
  }
}

function checkWhole(segment: Segment, { throughLsn, requiredScl }: ChangedPagesRequest): void {
  if (segment.manifest === null) throw new TidemarkError('BEHIND', `${segment.name} has no manifest yet`);
  if (!segment.isHydrated || segment.quarantine?.kind === 'conflict') {
    throw new TidemarkError('QUARANTINED', `${segment.name} is in quarantine and may be missing data`);
  }
  if (segment.holdsThrough(throughLsn) || (requiredScl > NO_LSN && segment.scl >= requiredScl)) return;
  throw new TidemarkError(
    'BEHIND',
    `${segment.name} is complete to ${segment.scl}, not yet to ${throughLsn}`,
  );
}

/**
 * Collects the changed pages. It reads the in-memory records and the coalesced LSN in the same step, so
 * concurrent rounds do not affect the result.
 */
function* changedPages(
  values: ValueCodec,
  segment: Segment,
  { afterLsn, throughLsn, afterPage }: ChangedPagesRequest,
): Coroutine<ReadonlySet<PageNumber>> {
  const pages = new Set<PageNumber>();
  const { coalesced } = segment;
  for (const piece of segment.held.piecesAbove(afterLsn)) {
    const { records } = piece;
    const end = records.indexAfter(throughLsn);
    for (let i = records.indexAfter(afterLsn); i < end; i += 1) pages.add(records.pageAt(i));
  }
  const stored = { afterLsn, throughLsn: Math.min(throughLsn, coalesced) as Lsn };
  if (stored.throughLsn <= afterLsn) return pages;
  // Scanning page entries is cheaper than the index for the whole history of the remaining pages.
  const indexed = afterLsn === NO_LSN && afterPage > 0 ? null : yield* fromIndex(values, segment, stored);
  for (const page of indexed ?? (yield* fromPages(values, segment, stored, afterPage))) pages.add(page);
  return pages;
}

/** Returns the changed pages from the index, or null if the index has a hole in the range. */
function* fromIndex(
  values: ValueCodec,
  segment: Segment,
  { afterLsn, throughLsn }: LsnRange,
): Coroutine<ReadonlySet<PageNumber> | null> {
  const pages = new Set<PageNumber>();
  let covered = afterLsn;
  let range = segment.keys.changesBetween((afterLsn + 1) as Lsn);
  while (covered < throughLsn) {
    const entries = yield* readRange({ ...range, limit: ENTRIES_PER_QUERY });
    for (const { key, value } of entries) {
      const round = decodedRound(values, { key, value });
      if (round === null || round.fromLsn > covered) return null;
      for (const { page, firstLsn, lastLsn } of round.spans)
        if (firstLsn <= throughLsn && lastLsn > afterLsn) pages.add(page);
      covered = trailingLsn(key);
      if (covered >= throughLsn) return pages;
    }
    const last = entries[entries.length - 1];
    if (last === undefined) return null;
    range = { ...range, gte: after(last.key) };
  }
  return pages;
}

/** Returns null for a damaged entry, which counts as a hole. */
export function decodedRound(values: ValueCodec, { key, value }: Entries[number]): RoundChanges | null {
  return tryOr(() => values.decodeChanges(key, value), null);
}

/** Finds the changed pages by scanning all stored entries from `firstPage` on. */
function* fromPages(
  values: ValueCodec,
  segment: Segment,
  { afterLsn, throughLsn }: LsnRange,
  firstPage: PageNumber,
): Coroutine<ReadonlySet<PageNumber>> {
  const pages = new Set<PageNumber>();
  const isWithin = (lsn: Lsn) => lsn > afterLsn && lsn <= throughLsn;
  let range: KvRange | null = segment.keys.pagesBetween(firstPage, LAST_PAGE);
  while (range !== null) {
    const { entries, rest }: Portion = yield* readPortion(range, ENTRIES_PER_QUERY);
    for (const { key, value } of entries) {
      const { page, lsn, kind } = parsePageKey(key);
      if (kind !== BUNDLE) {
        if (isWithin(lsn)) pages.add(page);
        continue;
      }
      if (lsn > throughLsn || pages.has(page)) continue;
      const { records } = decodedFor(segment, page, () => values.decodeBundle(key, value));
      if (records.some((record) => isWithin(record.lsn))) pages.add(page);
    }
    range = rest;
  }
  if (!segment.suspectPages.isEmpty)
    throw new TidemarkError('QUARANTINED', `pages of ${segment.name} are damaged on this disk`);
  return pages;
}
