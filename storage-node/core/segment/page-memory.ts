/**
 * What a segment keeps in memory about pages beyond the records themselves: versions made (a cache, bounded
 * in bytes over all segments of the node) and heads (bounded in number per segment). Both may be forgotten at
 * any time.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Lsn, PageNumber, RunId } from '../../../src/log/lsn.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import { applyInPlace } from '../../../src/log/page-diff.ts';
import type { PageRecord } from './held-log.ts';

/**
 * A page as read points of `run` see it from `lsn` on, until its next record; a clone's may be as its parent
 * left it. Invariant: no record of the page that is in page form has a higher LSN, so that what came since is
 * all in memory.
 */
export interface CachedPage {
  readonly run: RunId;
  readonly lsn: Lsn;
  readonly data: Uint8Array;
  /** How many records of its segment a read puts on an image without this entry, at most. */
  readonly chainRecords: number;
  /** Nobody else was given these bytes: they may be changed. */
  readonly isOwn: boolean;
}

/** The page of a cache entry as it is at its LSN, for good. */
export function pageOf({ data, isOwn }: CachedPage): Uint8Array {
  return isOwn ? new Uint8Array(data) : data;
}

/**
 * The entry after the page's next deltas, of which there is one at least; `cached` must not be used any more.
 * Throws CORRUPT, as its readers would.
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

/** A page had to make room for another. */
type OnLeft = (segment: string, page: PageNumber, chainRecords: number) => void;

interface Slot {
  readonly segment: string;
  readonly page: PageNumber;
  cached: CachedPage;
}

/** The node's page versions, least recently used go first. */
export class PageCache {
  readonly #maxPages: number;
  readonly #onLeft: OnLeft;
  readonly #segments = new Map<string, Map<PageNumber, Slot>>();
  readonly #byUse = new Set<Slot>();

  constructor(maxBytes: number, onLeft: OnLeft = () => {}) {
    this.#maxPages = Math.max(1, Math.floor(maxBytes / PAGE_SIZE_BYTES));
    this.#onLeft = onLeft;
  }

  /** As `get`, but no use of the page: it goes no later for that. */
  peek(segment: string, page: PageNumber): CachedPage | null {
    return this.#segments.get(segment)?.get(page)?.cached ?? null;
  }

  get(segment: string, page: PageNumber): CachedPage | null {
    return this.#use(segment, page)?.cached ?? null;
  }

  put(segment: string, page: PageNumber, cached: CachedPage): void {
    const known = this.#use(segment, page);
    if (known !== null) {
      known.cached = cached;
      return;
    }
    const slot = { segment, page, cached };
    const pages = this.#segments.get(segment) ?? new Map<PageNumber, Slot>();
    this.#segments.set(segment, pages.set(page, slot));
    this.#byUse.add(slot);
    if (this.#byUse.size <= this.#maxPages) return;
    for (const oldest of this.#byUse) {
      this.#forget(oldest);
      this.#onLeft(oldest.segment, oldest.page, oldest.cached.chainRecords);
      break;
    }
  }

  /**
   * Puts the page's next records, all of `run`, on its version. Where that cannot be, it is forgotten: false.
   */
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
      // Those who read the page meet the same one.
      if (!isTidemarkError(error)) throw error;
    }
    this.#forget(slot);
    return false;
  }

  /** Clones' versions are made of their parents' pages: where one of those is wrong, all go. */
  clear(): void {
    this.#segments.clear();
    this.#byUse.clear();
  }

  dropSegment(segment: string): void {
    for (const slot of this.#segments.get(segment)?.values() ?? []) this.#forget(slot);
  }

  #use(segment: string, page: PageNumber): Slot | null {
    const slot = this.#segments.get(segment)?.get(page);
    if (slot === undefined) return null;
    this.#byUse.delete(slot);
    this.#byUse.add(slot);
    return slot;
  }

  #forget(slot: Slot): void {
    const pages = this.#segments.get(slot.segment);
    pages?.delete(slot.page);
    if (pages?.size === 0) this.#segments.delete(slot.segment);
    this.#byUse.delete(slot);
  }
}

/** The head of a page's history in page form, as the head run sees it. */
export interface PageHead {
  /** Its newest record in page form, visible or not. */
  readonly newestLsn: Lsn;
  /** Visible delta records over the newest visible image. */
  readonly chainRecords: number;
  /** Bytes of deltas since the last image that is kept. */
  readonly sinceKeptBytes: number;
  /** The newest visible image, if it may be thinned out once a newer one is there. */
  readonly thinnableImageLsn: Lsn | null;
}

/** Bounded memory of heads. Valid for one head run: cleared when the head moves. */
export class PageHeads {
  readonly #maxHeads: number;
  readonly #heads = new Map<PageNumber, PageHead>();

  constructor(maxHeads: number) {
    this.#maxHeads = maxHeads;
  }

  get(page: PageNumber): PageHead | null {
    return this.#heads.get(page) ?? null;
  }

  put(page: PageNumber, head: PageHead): void {
    this.#heads.delete(page);
    this.#heads.set(page, head);
    if (this.#heads.size <= this.#maxHeads) return;
    for (const oldest of this.#heads.keys()) {
      this.#heads.delete(oldest);
      break;
    }
  }

  clear(): void {
    this.#heads.clear();
  }

  dropBetween(first: PageNumber, last: PageNumber): void {
    for (const page of this.#heads.keys()) if (page >= first && page <= last) this.#heads.delete(page);
  }
}
