/**
 * In-memory page data other than records: materialized versions (a cache bounded in bytes across the node's
 * segments) and page heads (bounded in number per segment and per node). Both may be discarded at any time.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Lsn, PageNumber, RunId } from '../../../src/log/lsn.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { applyInPlace } from '../../../src/log/page-diff.ts';
import type { PageRecord } from './held-log.ts';

/**
 * A page as read points of `run` see it from `lsn` until its next record. For a clone, this may be the
 * parent's version. Invariant: no coalesced record of the page has a higher LSN, so all later records are in
 * memory.
 */
export interface CachedPage {
  readonly run: RunId;
  readonly lsn: Lsn;
  readonly data: Uint8Array;
  /** An upper bound on the segment's records that a read would apply to an image without this entry. */
  readonly chainRecords: number;
  /** True if `data` has not been shared, so it may be modified in place. */
  readonly isOwn: boolean;
}

/** Returns the entry's page as bytes that will not change later. */
export function pageOf({ data, isOwn }: CachedPage): Uint8Array {
  return isOwn ? new Uint8Array(data) : data;
}

/**
 * Applies one or more deltas and returns the new entry; `cached` must not be used afterwards. Throws CORRUPT
 * where a read of the page would.
 */
function withDeltas(cached: CachedPage, deltas: readonly PageRecord[]): CachedPage {
  const data = cached.isOwn ? cached.data : new Uint8Array(cached.data);
  let { lsn } = cached;
  for (const delta of deltas) {
    applyInPlace(data, delta.body);
    lsn = delta.lsn;
  }
  return { run: cached.run, lsn, data, chainRecords: cached.chainRecords + deltas.length, isOwn: true };
}

/** Called when a page is evicted. Returns whether a round is going to write the page's image. */
type OnLeft = (segment: string, page: PageNumber, chainRecords: number) => boolean;

/** The cache may exceed its size by this share, with pages that are leaving. */
const LEAVING_SHARE = 1 / 4;

interface Slot {
  readonly segment: string;
  readonly page: PageNumber;
  cached: CachedPage;
}

/**
 * The node's LRU cache of page versions. An evicted page whose image is due is *leaving*: reads still find it, so
 * that the round need not rebuild it from the store.
 */
export class PageCache {
  readonly #maxPages: number;
  readonly #onLeft: OnLeft;
  readonly #segments = new Map<string, Map<PageNumber, Slot>>();
  readonly #byUse = new Set<Slot>();
  readonly #leaving = new Set<Slot>();

  constructor(maxBytes: number, onLeft: OnLeft = () => false) {
    this.#maxPages = Math.max(1, Math.floor(maxBytes / PAGE_SIZE_BYTES));
    this.#onLeft = onLeft;
  }

  get sizeBytes(): number {
    return this.#byUse.size * PAGE_SIZE_BYTES;
  }

  /** Like `get`, but does not update the LRU order, and ignores a page that is leaving. */
  peek(segment: string, page: PageNumber): CachedPage | null {
    const slot = this.#segments.get(segment)?.get(page);
    return slot === undefined || this.#leaving.has(slot) ? null : slot.cached;
  }

  get(segment: string, page: PageNumber): CachedPage | null {
    return this.#use(segment, page)?.cached ?? null;
  }

  put(segment: string, page: PageNumber, cached: CachedPage): void {
    this.letGo(segment, page);
    const known = this.#use(segment, page);
    if (known !== null) {
      known.cached = cached;
      return;
    }
    const slot = { segment, page, cached };
    const pages = this.#segments.get(segment) ?? new Map<PageNumber, Slot>();
    this.#segments.set(segment, pages.set(page, slot));
    this.#byUse.add(slot);
    if (this.#byUse.size > this.#maxPages) this.#evict();
  }

  /** Drops the page if it is leaving. */
  letGo(segment: string, page: PageNumber): void {
    const slot = this.#segments.get(segment)?.get(page);
    if (slot !== undefined && this.#leaving.has(slot)) this.#forget(slot);
  }

  /** Drops the page unless its version includes the record at `lsn`. */
  dropOlder(segment: string, page: PageNumber, lsn: Lsn): void {
    const slot = this.#segments.get(segment)?.get(page);
    if (slot !== undefined && slot.cached.lsn < lsn) this.#forget(slot);
  }

  /** Applies the page's next records, all from `run`. If that fails, drops the entry and returns false. */
  renew(segment: string, page: PageNumber, run: RunId, next: readonly PageRecord[]): boolean {
    const slot = this.#use(segment, page);
    if (slot === null) return false;
    if (next.length === 0) return true;
    try {
      if (slot.cached.run === run && next.every(({ kind }) => kind === 'delta')) {
        slot.cached = withDeltas(slot.cached, next);
        return true;
      }
    } catch (error) {
      // A read of the page will hit the same error.
      if (!isTidemarkError(error)) throw error;
    }
    this.#forget(slot);
    return false;
  }

  /** Drops everything. Clones' versions derive from their parents' pages, so one bad page can affect any. */
  clear(): void {
    this.#segments.clear();
    this.#byUse.clear();
    this.#leaving.clear();
  }

  dropSegment(segment: string): void {
    for (const slot of this.#segments.get(segment)?.values() ?? []) this.#forget(slot);
  }

  #use(segment: string, page: PageNumber): Slot | null {
    const slot = this.#segments.get(segment)?.get(page);
    if (slot === undefined) return null;
    if (this.#byUse.delete(slot)) this.#byUse.add(slot);
    return slot;
  }

  #evict(): void {
    const oldest = firstOf(this.#byUse);
    this.#byUse.delete(oldest);
    if (this.#onLeft(oldest.segment, oldest.page, oldest.cached.chainRecords)) this.#leaving.add(oldest);
    else this.#forget(oldest);
    if (this.#leaving.size > Math.ceil(this.#maxPages * LEAVING_SHARE)) this.#forget(firstOf(this.#leaving));
  }

  #forget(slot: Slot): void {
    const pages = this.#segments.get(slot.segment);
    pages?.delete(slot.page);
    if (pages?.size === 0) this.#segments.delete(slot.segment);
    this.#byUse.delete(slot);
    this.#leaving.delete(slot);
  }
}

function firstOf(slots: ReadonlySet<Slot>): Slot {
  return slots.values().next().value as Slot;
}

/** The head of a page's stored history, as the head run sees it. */
export interface PageHead {
  /** The LSN of the page's newest coalesced record, visible or not. */
  readonly newestLsn: Lsn;
  /** The number of visible delta records above the newest visible image. */
  readonly chainRecords: number;
  /** The number of stored entries above that image. It only sizes queries, so it may be too low. */
  readonly chainEntries: number;
  /** The delta bytes since the last kept image. */
  readonly sinceKeptBytes: number;
  /** The LSN of the newest visible image, if it may be deleted once a newer one exists. */
  readonly thinnableImageLsn: Lsn | null;
}

/** A full cache drops many heads at once, because finding a Map's first key steps over all its deleted ones. */
const DROPPED_SHARE = 1 / 16;

/** A bounded cache of page heads. It is valid for one head run and is cleared when that run changes. */
export class PageHeads {
  readonly #maxHeads: number;
  readonly #heads = new Map<PageNumber, PageHead>();

  constructor(maxHeads: number) {
    this.#maxHeads = maxHeads;
  }

  get size(): number {
    return this.#heads.size;
  }

  get(page: PageNumber): PageHead | null {
    return this.#heads.get(page) ?? null;
  }

  put(page: PageNumber, head: PageHead): void {
    this.#heads.delete(page);
    this.#heads.set(page, head);
    if (this.#heads.size > this.#maxHeads) this.dropOldest(DROPPED_SHARE);
  }

  drop(page: PageNumber): void {
    this.#heads.delete(page);
  }

  /** Drops this share of the heads, starting with the one that was stored longest ago. */
  dropOldest(share: number): void {
    const keptCount = Math.floor(this.#heads.size * (1 - share));
    for (const oldest of this.#heads.keys()) {
      if (this.#heads.size <= keptCount) return;
      this.#heads.delete(oldest);
    }
  }

  clear(): void {
    this.#heads.clear();
  }

  dropBetween(first: PageNumber, last: PageNumber): void {
    for (const page of this.#heads.keys()) if (page >= first && page <= last) this.#heads.delete(page);
  }
}
