/**
 * A committed transaction whose pages are in a scratch file. It has one record for each page, in page order. The
 * page cache reads through it until it is durable, and the main thread requests its records in parts.
 */
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { type Lsn, toLsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { SectorFile } from '../../scratch/sector-file.ts';

/** Compression halves an image, so old versions are worth fetching only if their deltas save more than that. */
const WORTH_FETCHING_SHARE = 0.5;
/** While deltas save too little, only a sample of the old versions is fetched: some pages of some parts. */
const PROBE_INTERVAL_PARTS = 8;
const PROBE_INTERVAL_PAGES = 16;
/** A prime, so that the sample does not fall on the same column of every row. */
const SAMPLE_STEP_BYTES = 37;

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
   * Returns the next records. A page becomes a delta if its old version is cached or arrives in time, unless most
   * of it has changed. `onPage` receives each new version. Throws CORRUPT if the scratch file is damaged.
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
    bases.fetch(this.#worthFetching(upcoming.filter(hasBase)), this.afterLsn);
    const pages = upcoming.splice(0, maxPages).map(toPageNumber);
    const firstLsn = this.cpl - this.#unsentCount + 1;
    this.#unsentCount -= pages.length;
    bases.waitFor(pages);
    let comparedBytes = 0;
    let sentBytes = 0;
    const changes = pages.map((page, i): PageChange => {
      const bytes = this.pages.read(page) as Uint8Array;
      const base = hasBase(page) ? bases.get(page, this.afterLsn) : null;
      const delta = base === null || isMostlyChanged(base, bytes) ? null : diffPage(page, base, bytes);
      // The span has an LSN for every page, so one that did not change needs a record too.
      const change = delta ?? { page, kind: 'image', body: bytes };
      if (base !== null) {
        comparedBytes += PAGE_SIZE_BYTES;
        sentBytes += change.body.length;
      }
      onPage?.(page, firstLsn + i, bytes);
      return change;
    });
    this.#poorParts = sentBytes < WORTH_FETCHING_SHARE * comparedBytes ? 0 : this.#poorParts + 1;
    return changes;
  }

  #worthFetching(pages: readonly number[]): readonly number[] {
    if (this.#poorParts === 0) return pages;
    if (this.#poorParts % PROBE_INTERVAL_PARTS !== 0) return [];
    return pages.filter((_, i) => i % PROBE_INTERVAL_PAGES === 0);
  }
}

/**
 * Compares a sample of the bytes. If over a third of them differ, a delta with its range headers is about as large as
 * a compressed image, and costs more to make and to read.
 */
function isMostlyChanged(base: Uint8Array, next: Uint8Array): boolean {
  let differing = 0;
  for (let at = 0; at < PAGE_SIZE_BYTES; at += SAMPLE_STEP_BYTES) if (base[at] !== next[at]) differing += 1;
  return 3 * differing * SAMPLE_STEP_BYTES > PAGE_SIZE_BYTES;
}
