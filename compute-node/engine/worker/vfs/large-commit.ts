/**
 * A committed transaction whose pages are in a scratch file. It has one record for each page, in page order. The
 * page cache reads through it until it is durable, and the main thread requests its records in parts.
 */
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, toLsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { SectorFile } from '../../scratch/sector-file.ts';

/** Fetching a page costs about a tenth of storing it six times, so a part must shrink by more than that. */
const WORTH_FETCHING_SHARE = 0.75;
/** While deltas save too little, the old versions are fetched for only one in this many parts. */
const PROBE_INTERVAL_PARTS = 16;

/** The pages' versions before a commit, against which its deltas are computed. */
export interface Bases {
  /** Returns the stored version if it is at hand. */
  get(page: number, at: Lsn): Uint8Array | null;
  /** Starts to fetch the pages that are not at hand. */
  fetch(pages: readonly number[], at: Lsn): void;
  /** Waits briefly for pages that are being fetched. */
  waitFor(pages: readonly number[]): void;
}

export class LargeCommit {
  readonly pages: SectorFile;
  /** The state before the commit. */
  readonly afterLsn: Lsn;
  readonly cpl: Lsn;
  readonly highestPage: number;
  readonly #basePages: number;
  readonly #unsent: Iterator<number>;
  #unsentCount: number;
  /** The first unsent pages, which have been taken from the iterator. */
  readonly #upcoming: number[] = [];
  /** The number of consecutive parts in which deltas saved too little. */
  #poorParts = 0;

  /** Takes ownership of `pages`. `basePages` is the database's size before the commit. */
  constructor(pages: SectorFile, afterLsn: Lsn, basePages: number) {
    this.pages = pages;
    this.afterLsn = afterLsn;
    this.cpl = toLsn(afterLsn + pages.count);
    this.#basePages = basePages;
    this.#unsent = pages.numbers();
    this.#unsentCount = pages.count;
    let highestPage = 0;
    for (const page of pages.numbers()) highestPage = page;
    this.highestPage = highestPage;
  }

  get isSent(): boolean {
    return this.#unsentCount === 0;
  }

  /**
   * Returns the next records. A page becomes a delta if its old version is cached or arrives in time, and an image
   * otherwise. `onPage` receives each new version. Throws CORRUPT if the scratch file is damaged.
   */
  nextPart(
    maxPages: number,
    bases: Bases,
    onPage?: (page: number, lsn: number, bytes: Uint8Array) => void,
  ): PageChange[] {
    const upcoming = this.#upcoming;
    while (upcoming.length < Math.min(2 * maxPages, this.#unsentCount))
      upcoming.push(this.#unsent.next().value as number);
    const hasBase = (page: number): boolean => page <= this.#basePages;
    // The following part's pages arrive while this part is sent.
    if (this.#poorParts % PROBE_INTERVAL_PARTS === 0) bases.fetch(upcoming.filter(hasBase), this.afterLsn);
    const pages = upcoming.splice(0, maxPages).map(toPageNumber);
    const firstLsn = this.cpl - this.#unsentCount + 1;
    this.#unsentCount -= pages.length;
    bases.waitFor(pages);
    const changes = pages.map((page, i): PageChange => {
      const bytes = this.pages.read(page) as Uint8Array;
      const base = hasBase(page) ? bases.get(page, this.afterLsn) : null;
      // The span has an LSN for every page, so one that did not change needs a record too.
      const change = diffPage(page, base, bytes) ?? { page, kind: 'image', body: bytes };
      onPage?.(page, firstLsn + i, bytes);
      return change;
    });
    const sentBytes = changes.reduce((sum, { body }) => sum + body.length, 0);
    const isPoor = sentBytes > WORTH_FETCHING_SHARE * pages.length * PAGE_SIZE_BYTES;
    this.#poorParts = isPoor ? this.#poorParts + 1 : 0;
    return changes;
  }
}
