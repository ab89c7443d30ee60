/**
 * A committed transaction whose pages are in a scratch file. It has one record for each page, in page order. The
 * page cache reads through it until it is durable, and the main thread requests its records in parts.
 */
import { type Lsn, toLsn, toPageNumber } from '../../../../src/log/lsn.ts';
import { diffPage } from '../../../../src/log/page-diff.ts';
import type { PageChange } from '../../../../src/log/record.ts';
import type { SectorFile } from '../../scratch/sector-file.ts';

export class LargeCommit {
  readonly pages: SectorFile;
  /** The state before the commit. */
  readonly afterLsn: Lsn;
  readonly cpl: Lsn;
  readonly highestPage: number;
  readonly #basePages: number;
  readonly #unsent: Iterator<number>;
  #unsentCount: number;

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
   * Returns the next records. `baseOf` returns a page's stored version at an LSN if it is at hand, and the record
   * may then be a delta. Throws CORRUPT if the scratch file is damaged.
   */
  nextPart(maxPages: number, baseOf: (page: number, at: Lsn) => Uint8Array | null): PageChange[] {
    const length = Math.min(maxPages, this.#unsentCount);
    this.#unsentCount -= length;
    return Array.from({ length }, () => {
      const page = toPageNumber(this.#unsent.next().value as number);
      const bytes = this.pages.read(page) as Uint8Array;
      const base = page <= this.#basePages ? baseOf(page, this.afterLsn) : null;
      // The span has an LSN for every page, so one that did not change needs a record too.
      return diffPage(page, base, bytes) ?? { page, kind: 'image', body: bytes };
    });
  }
}
