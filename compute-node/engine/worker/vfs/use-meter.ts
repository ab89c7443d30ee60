/** Measures the page reads and waits of one statement or script. */
import type { ThreadUse } from '../../api.ts';

/** The cumulative page counters of one connection. */
export interface PageCounters {
  pages: number;
  fetched: number;
  /** The time that the thread was blocked waiting for pages. */
  waitedMs: number;
}

export class UseMeter {
  readonly #taken: PageCounters;
  readonly #pages: number;
  readonly #fetched: number;
  readonly #waitedMs: number;
  lockMs = 0;
  unwritableMs = 0;

  constructor(taken: PageCounters) {
    this.#taken = taken;
    this.#pages = taken.pages;
    this.#fetched = taken.fetched;
    this.#waitedMs = taken.waitedMs;
  }

  get use(): ThreadUse {
    const { pages, fetched, waitedMs } = this.#taken;
    return {
      pagesRead: pages - this.#pages,
      pagesFetched: fetched - this.#fetched,
      storageMs: waitedMs - this.#waitedMs,
      lockMs: this.lockMs,
      unwritableMs: this.unwritableMs,
    };
  }

  /** True if there is nothing to report: like most, the statement needed no pages and did not wait. */
  get isNothing(): boolean {
    return this.#taken.pages === this.#pages && this.lockMs === 0 && this.unwritableMs === 0;
  }
}
