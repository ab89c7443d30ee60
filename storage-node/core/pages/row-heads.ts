/**
 * Finds the stored heads of the pages that are about to get rows. A page whose recent history consists of rows needs only
 * the table of those rows. stored-heads.ts looks up the others.
 */
import type { KvEntries } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { PageRows, rowsOfBlock } from '../../../src/log/page-rows.ts';
import type { Run } from '../../../src/log/run.ts';
import { isVisible, visiblePath } from '../../../src/timeline/visibility.ts';
import { type Coroutine, readRanges } from '../api/coroutine.ts';
import { parsePageKey } from '../api/keys.ts';
import { MAP_PAGES, type StoreRange } from '../api/rows.ts';
import type { PageHead } from '../segment/page-memory.ts';
import type { Segment } from '../segment/segment.ts';
import type { CoalesceEnv } from './coalesce-env.ts';
import { findHeads, isNewPage } from './stored-heads.ts';

/** The most pages in one query, which also covers gaps of up to a page map between them. */
const STRETCH_PAGES = 1_024;
/** A query takes this many ordinary keys for each of its pages. Pages beyond them are looked up one by one. */
const KEYS_PER_PAGE = 2;

/** The fields of `PageHead` that a row needs, by the position of the page. */
export class RowHeads {
  readonly newestLsns: Float64Array;
  readonly chains: Float64Array;
  readonly thinnableLsns = new Map<PageNumber, Lsn>();

  constructor(count: number) {
    this.newestLsns = new Float64Array(count);
    this.chains = new Float64Array(count);
  }

  put(at: number, page: PageNumber, { newestLsn, chainRecords, thinnableImageLsn }: PageHead): void {
    this.newestLsns[at] = newestLsn;
    this.chains[at] = chainRecords;
    if (thinnableImageLsn !== null) this.thinnableLsns.set(page, thinnableImageLsn);
  }
}

/** `pages` are ascending. */
export function* findRowHeads(
  env: CoalesceEnv,
  segment: Segment,
  run: Run,
  pages: readonly PageNumber[],
): Coroutine<RowHeads> {
  const { coalesced, keys, chains, runs, volume } = segment;
  const heads = new RowHeads(pages.length);
  const pageAt = (at: number | undefined): PageNumber => pages[at as number] as PageNumber;
  const stretches: number[][] = [];
  for (let at = 0; at < pages.length; at += 1) {
    const page = pageAt(at);
    const cached = chains.heads.get(page);
    if (cached !== null) heads.put(at, page, cached);
    if (cached !== null || isNewPage(segment, page, coalesced)) continue;
    const last = stretches.at(-1);
    const isNear = last !== undefined && page - pageAt(last.at(-1)) <= MAP_PAGES;
    if (isNear && page - pageAt(last[0]) < STRETCH_PAGES) last.push(at);
    else stretches.push([at]);
  }
  const path = visiblePath(runs, run.id, coalesced, volume);
  const unknown: number[] = [];
  for (const stretch of stretches) {
    const range = { ...keys.pagesBetween(pageAt(stretch[0]), pageAt(stretch.at(-1))), isKeysOnly: true };
    const queries: StoreRange[] = [
      { ...range, rows: 'only' },
      { ...range, rows: 'none', limit: stretch.length * KEYS_PER_PAGE },
    ];
    const [[block], entries] = (yield* readRanges(queries)) as [KvEntries, KvEntries];
    const rows = block === undefined ? PageRows.NONE : rowsOfBlock(block.value);
    const ordinary = new NewestEntries(entries);
    let end = 0;
    for (const at of stretch) {
      const page = pageAt(at);
      while (end < rows.length && rows.pageAt(end) <= page) end += 1;
      let image = end - 1;
      while (image >= 0 && rows.pageAt(image) === page && !rows.isImageAt(image)) image -= 1;
      const imageLsn = image >= 0 && rows.pageAt(image) === page ? rows.lsnAt(image) : NO_LSN;
      if (ordinary.mayReach(page, imageLsn) || (imageLsn !== NO_LSN && !isVisible(path, volume, imageLsn))) {
        unknown.push(at);
        continue;
      }
      heads.chains[at] = end - 1 - image;
      heads.newestLsns[at] = image === end - 1 ? imageLsn : rows.lsnAt(end - 1);
    }
  }
  const found = yield* findHeads(env, segment, run, unknown.map(pageAt), coalesced);
  for (const at of unknown) heads.put(at, pageAt(at), found.get(pageAt(at)) as PageHead);
  return heads;
}

/** The LSN of each page's newest ordinary entry. */
class NewestEntries {
  readonly #lsns = new Map<PageNumber, Lsn>();
  /** The query may have missed entries from this page on. */
  readonly #cutOffPage: number = Number.POSITIVE_INFINITY;

  constructor(entries: KvEntries) {
    for (const { key } of entries) {
      const { page, lsn } = parsePageKey(key);
      this.#lsns.set(page, lsn);
      if (!entries.hasEnded) this.#cutOffPage = page;
    }
  }

  mayReach(page: PageNumber, lsn: Lsn): boolean {
    return page >= this.#cutOffPage || (this.#lsns.get(page) ?? -1) >= lsn;
  }
}
