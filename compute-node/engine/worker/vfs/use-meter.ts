/** Measures the page reads and waits of one statement or script. */
import { type Attempts, NO_USE, type ThreadUse } from '../../api.ts';

/** The cumulative page counters of one connection. */
export interface PageCounters {
  pages: number;
  fromFile: number;
  fetched: number;
  /** The time that the thread was blocked waiting for pages. */
  waitedMs: number;
}

export function newPageCounters(): PageCounters {
  return { pages: 0, fromFile: 0, fetched: 0, waitedMs: 0 };
}

export class UseMeter {
  /** What earlier attempts at the statement have used. */
  readonly earlier: ThreadUse;
  readonly #taken: PageCounters;
  readonly #pages: number;
  readonly #fromFile: number;
  readonly #fetched: number;
  readonly #waitedMs: number;
  lockMs = 0;
  unwritableMs = 0;

  constructor(taken: PageCounters, earlier: ThreadUse = NO_USE) {
    this.earlier = earlier;
    this.#taken = taken;
    this.#pages = taken.pages;
    this.#fromFile = taken.fromFile;
    this.#fetched = taken.fetched;
    this.#waitedMs = taken.waitedMs;
  }

  get use(): ThreadUse {
    const { earlier } = this;
    const { pages, fromFile, fetched, waitedMs } = this.#taken;
    return {
      pagesRead: earlier.pagesRead + pages - this.#pages,
      pagesFromFile: earlier.pagesFromFile + fromFile - this.#fromFile,
      pagesFetched: earlier.pagesFetched + fetched - this.#fetched,
      storageMs: earlier.storageMs + waitedMs - this.#waitedMs,
      lockMs: earlier.lockMs + this.lockMs,
      unwritableMs: earlier.unwritableMs + this.unwritableMs,
    };
  }

  /** True if there is nothing to report: like most, the statement needed no pages and did not wait. */
  get isNothing(): boolean {
    const hasWaited = this.lockMs !== 0 || this.unwritableMs !== 0;
    return this.#taken.pages === this.#pages && !hasWaited && this.earlier === NO_USE;
  }
}

/** Returns the part of the attempts' time that counts towards the statement timeout. */
export function runningMsOf({ durationMs, use = NO_USE }: Attempts): number {
  return durationMs - use.lockMs - use.unwritableMs;
}
