import type { KvEntries, KvEntry, KvRange } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { type RowBlock, rowSeed } from '../../../src/log/page-rows.ts';
import { isVisible } from '../../../src/timeline/visibility.ts';
import { after, BUNDLE, compareKeys, PAGE_VERSION_BYTES, parsePageKey, restOf } from '../api/keys.ts';
import { type Entries, type Coroutine, readRange, readRanges } from '../api/coroutine.ts';
import type { NewestRows, StoreRange } from '../api/rows.ts';
import type { StoredPages } from '../segment/stored-pages.ts';
import { decodedFor } from './page-damage.ts';
import type { HistoryRecord, PathPart, PageReadEnv, Search } from './page-search.ts';

/**
 * The number of entries per page in the first query, if the chain's length is unknown, and in later ones. The
 * head of a page is usually an image and one or two bundles.
 */
const FIRST_ENTRIES = 4;
const MORE_ENTRIES = 32;
/**
 * With at least this many neighbouring pages, one range query over all of them is tried first. It may also
 * read unwanted pages, because a separate range costs as much as several extra entries.
 */
const MIN_NEIGHBOURS = 2;
const MAX_BETWEEN = 4;
/** The widest span of pages that is worth checking for such a range query. */
const MAX_SPAN = 2_048;
const ENTRIES_PER_NEIGHBOUR = 2;

interface OpenSearch {
  readonly search: Search;
  readonly range: StoreRange;
}

/**
 * Reads the store backwards from `fromLsn` for all searches together, until each has found its image or run
 * out of entries.
 */
export function* searchStore(
  env: PageReadEnv,
  part: PathPart,
  searches: Search[],
  fromLsn: Lsn,
): Coroutine<void> {
  const { keys, storedPages } = part.segment;
  const alone = areNeighbours(storedPages, searches)
    ? yield* searchNeighbours(env, part, searches, fromLsn)
    : searches;
  let open = alone.map((search): OpenSearch => {
    const { gte, lt } = keys.pageEntries(search.page, NO_LSN, fromLsn);
    return {
      search,
      range: {
        gte,
        lt,
        reverse: true,
        mayStopAtImage: true,
        limit: firstEntries(env, part, search.page, fromLsn),
      },
    };
  });
  while (open.length > 0) {
    const replies = yield* readRanges(
      open.map(({ range }) => range),
      { isOfWritten: true },
    );
    open = open.flatMap(({ search, range }, index) => {
      const entries = replies[index] as KvEntries;
      takeEntries(env, part, search, entries, fromLsn);
      const rest = search.base === null ? restOf(range, entries) : null;
      return rest === null ? [] : [{ search, range: { ...rest, limit: MORE_ENTRIES } }];
    });
    if (open.length > 0) open = yield* skipInvisible(part, open);
  }
}

/**
 * Lets the searches that are amid invisible records continue at the oldest of those. Every backtrack adds some, so a read would
 * otherwise slow down with their number. The oldest one's backlink still reveals the loss of the visible record before it.
 */
function* skipInvisible({ segment, path }: PathPart, open: readonly OpenSearch[]): Coroutine<OpenSearch[]> {
  const { keys, volume } = segment;
  const skipping = open.flatMap(({ search }, index) => {
    const lsn = search.history.at(-1)?.prevLsn ?? NO_LSN;
    if (lsn === NO_LSN || isVisible(path, volume, lsn)) return [];
    const visibleLsn = path.find((stretch) => stretch.volume === volume && stretch.lastLsn < lsn)?.lastLsn;
    const invisible = keys.pageEntries(search.page, ((visibleLsn ?? NO_LSN) + 1) as Lsn, lsn);
    // The first entry may be a computed image, which has no backlink.
    return [{ index, range: { ...invisible, isKeysOnly: true, limit: 2 } }];
  });
  const next = [...open];
  if (skipping.length === 0) return next;
  const replies = yield* readRanges(
    skipping.map(({ range }) => range),
    { isOfWritten: true },
  );
  for (const [at, { index }] of skipping.entries()) {
    const { search, range } = open[index] as OpenSearch;
    const oldest = replies[at] as KvEntries;
    const lt = oldest.hasEnded ? range.lt : after((oldest.at(-1) as KvEntry).key);
    if (compareKeys(lt, range.lt) >= 0) continue;
    search.history.push({ ...(search.history.pop() as HistoryRecord), prevLsn: null });
    next[index] = { search, range: { ...range, lt, limit: 2 + FIRST_ENTRIES } };
  }
  return next;
}

/** Returns the size of a page's first query. A chain whose head is known takes one query, which ends at its image. */
function firstEntries(
  { limits }: PageReadEnv,
  { segment }: PathPart,
  page: PageNumber,
  fromLsn: Lsn,
): number {
  const head = segment.chains.heads.get(page);
  if (head === null || head.newestLsn > fromLsn) return FIRST_ENTRIES;
  return Math.min(head.chainEntries, limits.storedChainRecords) + 1;
}

/** Returns whether the pages are ascending, with few unwanted stored pages between them. */
function areNeighbours(stored: StoredPages, searches: readonly Search[]): boolean {
  const [first, last] = [searches[0], searches[searches.length - 1]];
  if (first === undefined || last === undefined || searches.length < MIN_NEIGHBOURS) return false;
  if (searches.some(({ page }, index) => index > 0 && page <= (searches[index - 1] as Search).page))
    return false;
  const most = searches.length * MAX_BETWEEN;
  const span = last.page - first.page + 1;
  return span <= most || (span <= MAX_SPAN && stored.mostBetween(first.page, last.page) <= most);
}

/** Serves scans with one range over all pages. Returns the searches whose history did not fit into it. */
function* searchNeighbours(
  env: PageReadEnv,
  part: PathPart,
  searches: Search[],
  fromLsn: Lsn,
): Coroutine<Search[]> {
  const [first, last] = [searches[0] as Search, searches[searches.length - 1] as Search];
  const limit = Math.ceil(searches.length * MAX_BETWEEN) * ENTRIES_PER_NEIGHBOUR;
  const range = { ...part.segment.keys.pagesBetween(first.page, last.page), limit };
  const entries = yield* readNewestImages(part, range, fromLsn);
  if (entries.block !== undefined) return takeRows(env, part, searches, entries.block);
  const byPage = new Map<PageNumber, KvEntry[]>();
  for (const entry of entries) {
    const { page, lsn } = parsePageKey(entry.key);
    const list = byPage.get(page) ?? [];
    byPage.set(page, list);
    if (lsn <= fromLsn) list.push(entry);
  }
  const lastEntry = entries[entries.length - 1];
  const isCutOff = !entries.hasEnded && lastEntry !== undefined;
  const cutOffPage = isCutOff ? parsePageKey(lastEntry.key).page : null;
  const unread: Search[] = [];
  for (const search of searches) {
    if (cutOffPage !== null && search.page >= cutOffPage) {
      unread.push(search);
      continue;
    }
    takeEntries(env, part, search, (byPage.get(search.page) ?? []).reverse(), fromLsn);
  }
  return unread;
}

/** Reads a range of pages. A read at the head leaves out older images, unless it turns out to need one. */
function* readNewestImages({ segment, path }: PathPart, range: KvRange, fromLsn: Lsn): Coroutine<NewestRows> {
  if (fromLsn >= segment.coalesced) {
    const newest = { ...range, versionBytes: PAGE_VERSION_BYTES, mayBeBlock: true };
    const entries: NewestRows = yield* readRange(newest, { isOfWritten: true });
    const isSeen = ({ key }: KvEntry): boolean => {
      const { lsn, kind } = parsePageKey(key);
      return kind === BUNDLE || (lsn <= fromLsn && isVisible(path, segment.volume, lsn));
    };
    const isEnough =
      entries.block === undefined
        ? entries.every(({ omitted }) => omitted === undefined) || entries.every(isSeen)
        : seesAllRows({ segment, path }, entries.block, fromLsn);
    if (isEnough) return entries;
  }
  return yield* readRange(range, { isOfWritten: true });
}

function seesAllRows(
  { segment, path }: Omit<PathPart, 'upToLsn'>,
  { rows }: RowBlock,
  fromLsn: Lsn,
): boolean {
  for (let i = 0; i < rows.length; i += 1) {
    const lsn = rows.lsnAt(i);
    if (lsn > fromLsn || !isVisible(path, segment.volume, lsn)) return false;
  }
  return true;
}

/** Consumes a block whose rows are all visible, from its end. The searches are in ascending order, and none is left. */
function takeRows(
  env: PageReadEnv,
  { segment }: PathPart,
  searches: readonly Search[],
  block: RowBlock,
): Search[] {
  const { rows } = block;
  const seed = rowSeed(segment.volume, segment.pg);
  let at = searches.length - 1;
  for (let i = rows.length - 1; i >= 0; i -= 1) {
    const page = rows.pageAt(i);
    while (at > 0 && (searches[at] as Search).page > page) at -= 1;
    const search = searches[at] as Search;
    if (search.page !== page) continue;
    const [lsn, body] = [
      rows.lsnAt(i),
      decodedFor(segment, page, () => env.values.decodeRow(block, i, seed)),
    ];
    if (rows.isImageAt(i)) search.base = { lsn, data: body, chainRecords: 0 };
    else search.history.push({ lsn, prevLsn: rows.prevLsnAt(i), kind: 'delta', body });
  }
  return [];
}

/** Consumes `entries`, newest first, until it finds a visible image. */
function takeEntries(env: PageReadEnv, part: PathPart, search: Search, entries: Entries, fromLsn: Lsn): void {
  const { segment } = part;
  for (const { key, value } of entries) {
    const { lsn, kind } = parsePageKey(key);
    if (kind === BUNDLE) {
      const bundle = decodedFor(segment, search.page, () => env.values.decodeBundle(key, value));
      for (let i = bundle.records.length - 1; i >= 0; i -= 1) {
        const record = bundle.records[i] as { lsn: Lsn; body: Uint8Array };
        if (record.lsn > fromLsn) continue;
        const prevLsn = bundle.records[i - 1]?.lsn ?? bundle.prevLsn;
        search.history.push({ ...record, prevLsn, kind: 'delta' });
      }
      continue;
    }
    const image = decodedFor(segment, search.page, () => env.values.decodeImage(key, value));
    if (isVisible(part.path, segment.volume, lsn)) {
      search.base = { lsn, data: image.data, chainRecords: 0 };
      return;
    }
    if (image.isRecord) search.history.push({ lsn, prevLsn: image.prevLsn, kind: 'image', body: image.data });
  }
}
