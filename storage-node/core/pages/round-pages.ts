/**
 * The pages of one coalescing round: which are materialized, what is written for each, and what stays cached
 * afterwards.
 */
import type { KvOp } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { isAllZeros } from '../../../src/log/packed-images.ts';
import type { Run } from '../../../src/log/run.ts';
import { headRun, isVisible, visiblePath } from '../../../src/timeline/visibility.ts';
import { type Coroutine, pause } from '../api/coroutine.ts';
import type { PageRecord } from '../segment/held-log.ts';
import type { PageHead } from '../segment/page-memory.ts';
import type { PageStretch } from '../segment/page-stretch.ts';
import type { Segment } from '../segment/segment.ts';
import { type CoalesceEnv, partsAt, noteDamage } from './coalesce-env.ts';
import { readPages, withoutPageCaching } from './page-read.ts';
import type { PageReadEnv } from './page-search.ts';
import { NO_HEAD } from './stored-heads.ts';

/** One slice is about a millisecond of work, so that requests are handled in between. */
const SLICE_PAGES = 32;
const SLICE_RECORDS = 512;
const NOTHING = new Uint8Array(0);

export class RoundPages {
  readonly #env: CoalesceEnv;
  /**
   * Reads without caching. Otherwise, materializing an evicted page would cache it again and evict another,
   * which would then need materializing too.
   */
  readonly #readEnv: PageReadEnv;
  readonly #segment: Segment;
  readonly #pages: ReadonlyMap<PageNumber, PageStretch>;
  readonly #heads: ReadonlyMap<PageNumber, PageHead>;
  /** True if the segment belongs to a clone of a clone. */
  readonly #isDeep: boolean;
  /** The pages to materialize in this round. */
  #due: ReadonlySet<PageNumber> = new Set();
  readonly #made = new Map<PageNumber, Uint8Array>();
  readonly #nextHeads = new Map<PageNumber, PageHead>();

  constructor(
    env: CoalesceEnv,
    segment: Segment,
    pages: ReadonlyMap<PageNumber, PageStretch>,
    heads: ReadonlyMap<PageNumber, PageHead>,
    isDeep: boolean,
  ) {
    this.#env = env;
    this.#readEnv = { limits: withoutPageCaching(env.limits), values: env.values, cache: env.cache };
    this.#segment = segment;
    this.#pages = pages;
    this.#heads = heads;
    this.#isDeep = isDeep;
  }

  /**
   * Materializes the pages whose chains are too long, and those that a nested clone changes for the first
   * time, so that reads can skip the ancestors. A page that cannot be materialized keeps its records, and its
   * readers get the error.
   */
  *makeImages(run: Run, endLsn: Lsn): Coroutine<void> {
    const all = this.#pagesDue(run);
    this.#due = new Set(all);
    // An image is stored at the page's newest record. If that record was rewound, no image can be written
    // until the page changes again.
    const { manifest, volume } = this.#segment;
    const path = visiblePath(manifest?.value.runs ?? [], run.id, endLsn, volume);
    const due = all.filter((page) => isVisible(path, volume, this.#newestOf(page)));
    for (let at = 0; at < due.length; at += SLICE_PAGES) {
      if (at > 0) yield* pause();
      const pages = due.slice(at, at + SLICE_PAGES);
      if (yield* this.#make(run, endLsn, pages)) continue;
      // Retry one by one, so that a failing page does not block the others.
      for (const page of pages) yield* this.#make(run, endLsn, [page]);
    }
  }

  #pagesDue(run: Run): PageNumber[] {
    const { suspectPages } = this.#segment;
    const due: PageNumber[] = [];
    for (const [page, records] of this.#pages) {
      if (due.length >= this.#env.limits.roundImages) break;
      if (suspectPages.covers(page)) continue;
      const isLong = this.#chainAfter(page, records) > this.#env.limits.chainRecords;
      if (
        (isLong && !this.#mayWait(run, page, records)) ||
        (this.#isDeep && this.#isFirstChange(page, records))
      )
        due.push(page);
    }
    return due;
  }

  /**
   * Returns whether a cached page's image can be postponed. Reads start from the cached version, so the
   * stored image is needed only for the first read after a restart and to replace collected history. Writing
   * an image every few records would dominate a round's output, and LevelDB would merge it repeatedly.
   */
  #mayWait(run: Run, page: PageNumber, records: PageStretch): boolean {
    const { cache, limits } = this.#env;
    if (cache.peek(this.#segment.name, page)?.run !== run.id) return false;
    if (this.#chainAfter(page, records) > limits.storedChainRecords) return false;
    const sinceKeptBytes = (this.#heads.get(page)?.sinceKeptBytes ?? 0) + records.bodyBytes;
    return sinceKeptBytes < limits.keptImageDeltaBytes;
  }

  *#make(run: Run, endLsn: Lsn, pages: readonly PageNumber[]): Coroutine<boolean> {
    const point = { volume: this.#segment.volume, run: run.id, lsn: endLsn };
    try {
      const own = partsAt(this.#env, this.#segment, run, endLsn);
      for (const version of yield* readPages(this.#readEnv, point, own, pages)) {
        if (version.lsn === this.#newestOf(version.page)) this.#made.set(version.page, version.data);
      }
      return true;
    } catch (error) {
      noteDamage(this.#env, error);
      return false;
    }
  }

  *addOps(ops: KvOp[]): Coroutine<void> {
    let records = 0;
    for (const [page, own] of this.#pages) {
      this.#segment.storedPages.add(page);
      this.#pageOps(page, own, ops);
      records += own.length;
      if (records < SLICE_RECORDS) continue;
      yield* pause();
      records = 0;
    }
  }

  /**
   * Runs after the batch is written. It records heads for the next round and ensures that no cached version
   * lacks the records just coalesced.
   */
  remember(run: Run): void {
    const segment = this.#segment;
    const env = this.#env;
    const manifest = segment.manifest?.value;
    const isHead = manifest !== undefined && headRun(manifest.runs).id === run.id;
    for (const [page, records] of this.#pages) {
      const head = this.#nextHeads.get(page);
      if (isHead && head !== undefined) segment.chains.heads.put(page, head);
      if (this.#made.has(page)) env.cache.letGo(segment.name, page);
      this.#renewCached(run, page, records);
      // The page exceeded this round's limit or was evicted during the round. (A page that failed to
      // materialize waits for its next change.)
      if (!this.#due.has(page) && env.cache.peek(segment.name, page) === null)
        segment.chains.noteLeftMemory(page, head?.chainRecords ?? 0);
    }
  }

  #renewCached(run: Run, page: PageNumber, records: PageStretch): void {
    const segment = this.#segment;
    const env = this.#env;
    const lsn = records.lastLsn;
    if (!segment.isInForce || records.length === 0) return;
    const cached = env.cache.get(segment.name, page);
    const made = this.#made.get(page);
    if (cached !== null && cached.lsn >= lsn) return;
    if (made !== undefined)
      env.cache.put(segment.name, page, { run: run.id, lsn, data: made, chainRecords: 0, isOwn: false });
    else if (cached !== null) env.cache.renew(segment.name, page, run.id, records.recordsAfter(cached.lsn));
  }

  /** Returns the LSN of the page's newest record, including those of this round. */
  #newestOf(page: PageNumber): Lsn {
    return this.#pages.get(page)?.lastLsn || this.#heads.get(page)?.newestLsn || NO_LSN;
  }

  #isFirstChange(page: PageNumber, records: PageStretch): boolean {
    const isNew = this.#heads.get(page)?.newestLsn === NO_LSN;
    return isNew && records.length > 0 && !records.tail.hasImage;
  }

  #chainAfter(page: PageNumber, records: PageStretch): number {
    const { deltas, hasImage } = records.tail;
    return hasImage ? deltas : (this.#heads.get(page) ?? NO_HEAD).chainRecords + deltas;
  }

  #pageOps(page: PageNumber, records: PageStretch, ops: KvOp[]): void {
    const segment = this.#segment;
    const env = this.#env;
    const { keys } = segment;
    const head = this.#heads.get(page) ?? NO_HEAD;
    let prevLsn = head.newestLsn;
    let { chainRecords, chainEntries, sinceKeptBytes, thinnableImageLsn } = head;
    let bundle: PageRecord[] = [];
    const flush = () => {
      const [first, last] = [bundle[0], bundle[bundle.length - 1]];
      if (first === undefined || last === undefined) return;
      const key = keys.bundle(page, first.lsn);
      ops.push({ type: 'put', key, value: env.values.encodeBundle(key, { prevLsn, records: bundle }) });
      prevLsn = last.lsn;
      chainEntries += 1;
      bundle = [];
    };
    for (const record of records.recordsAfter(NO_LSN)) {
      if (record.kind === 'delta') {
        bundle.push(record);
        chainRecords += 1;
        sinceKeptBytes += record.body.length;
        continue;
      }
      flush();
      if (thinnableImageLsn !== null) ops.push({ type: 'del', key: keys.image(page, thinnableImageLsn) });
      this.#putImage(
        page,
        record.lsn,
        { isRecord: true, isKept: true, prevLsn, sinceKeptBytes: 0, data: record.body },
        ops,
      );
      prevLsn = record.lsn;
      chainRecords = 0;
      chainEntries = 0;
      sinceKeptBytes = 0;
      thinnableImageLsn = null;
    }
    flush();
    const data = this.#made.get(page);
    if (data !== undefined) {
      const lsn = prevLsn;
      const isKept = sinceKeptBytes >= env.limits.keptImageDeltaBytes;
      if (thinnableImageLsn !== null) ops.push({ type: 'del', key: keys.image(page, thinnableImageLsn) });
      if (isKept) sinceKeptBytes = 0;
      this.#putImage(page, lsn, { isRecord: false, isKept, prevLsn: NO_LSN, sinceKeptBytes, data }, ops);
      chainRecords = 0;
      chainEntries = 0;
      thinnableImageLsn = isKept ? null : lsn;
    }
    this.#nextHeads.set(page, {
      newestLsn: prevLsn,
      chainRecords,
      chainEntries,
      sinceKeptBytes,
      thinnableImageLsn,
    });
  }

  #putImage(
    page: PageNumber,
    lsn: Lsn,
    image: Parameters<CoalesceEnv['values']['encodeImage']>[1],
    ops: KvOp[],
  ): void {
    const { keys } = this.#segment;
    const key = keys.image(page, lsn);
    const { values } = this.#env;
    const isZero = image.isRecord && isAllZeros(image.data);
    const value = isZero ? values.encodeZeroImage(key, image.prevLsn) : values.encodeImage(key, image);
    ops.push({ type: 'put', key, value });
    const hasHistory =
      (this.#heads.get(page) ?? NO_HEAD).newestLsn !== NO_LSN || lsn !== this.#pages.get(page)?.firstLsn;
    if (hasHistory && (image.isRecord || image.isKept))
      ops.push({ type: 'put', key: keys.garbage(lsn, page), value: NOTHING });
  }
}
