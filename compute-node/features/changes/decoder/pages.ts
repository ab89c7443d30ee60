/** The pages of one state of a volume, as the decoder reads them. Reads block until the pages have arrived. */
import { PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import { databasePages } from '../../../engine/database-file/sqlite-header.ts';

/** Returns the pages of the state at `lsn` in the requested order, with null for a page never written. */
export type FetchPages = (lsn: number, pages: readonly number[]) => readonly (Uint8Array | null)[];

/** The most pages in one fetch. */
export const FETCH_PAGES = 128;
/** A cache holds at most twice this many pages, 8 MiB in all. */
const GENERATION_PAGES = 1_024;
const ZEROS = new Uint8Array(PAGE_SIZE_BYTES);

export interface StatePages {
  /** A page that was never written reads as zeros. The result must not be modified. */
  read(page: number): Uint8Array;
  has(page: number): boolean;
  /** Fetches those of the pages that are not cached, in as few requests as possible. */
  prefetch(pages: readonly number[]): void;
}

export function pageCount(pages: StatePages): number {
  return databasePages(pages.read(1));
}

/** A bounded cache. Pages that were not used during a whole generation are evicted. */
export class CachedPages implements StatePages {
  lsn: number;
  readonly #fetch: FetchPages;
  #young = new Map<number, Uint8Array>();
  #old: Map<number, Uint8Array> | null = null;

  constructor(fetch: FetchPages, lsn: number) {
    this.#fetch = fetch;
    this.lsn = lsn;
  }

  read(page: number): Uint8Array {
    const young = this.#young.get(page);
    if (young !== undefined) return young;
    const data = this.#old?.get(page) ?? this.#fetch(this.lsn, [page])[0] ?? ZEROS;
    this.put(page, data);
    return data;
  }

  has(page: number): boolean {
    return this.#young.has(page) || this.#old?.has(page) === true;
  }

  prefetch(pages: readonly number[]): void {
    const missing = pages.filter((page) => !this.has(page));
    for (let at = 0; at < missing.length; at += FETCH_PAGES) {
      const batch = missing.slice(at, at + FETCH_PAGES);
      const fetched = this.#fetch(this.lsn, batch);
      for (const [index, page] of batch.entries()) this.put(page, fetched[index] ?? ZEROS);
    }
  }

  put(page: number, data: Uint8Array): void {
    this.#young.set(page, data);
    if (this.#young.size < GENERATION_PAGES) return;
    this.#old = this.#young;
    this.#young = new Map();
  }

  /** Moves to the state of `next`, which differs from this one at most in the `changed` pages. */
  advance(next: CachedPages, changed: ReadonlySet<number>): void {
    this.lsn = next.lsn;
    for (const page of changed) {
      const data = next.#young.get(page);
      if (data !== undefined) {
        this.put(page, data);
      } else {
        this.#young.delete(page);
        this.#old?.delete(page);
      }
    }
  }
}

/** The state after a step. It shares the unchanged pages with the state before. */
export class PagesAfter implements StatePages {
  readonly #before: StatePages;
  readonly #own: StatePages;
  readonly #changed: ReadonlySet<number>;

  constructor(before: StatePages, own: StatePages, changed: ReadonlySet<number>) {
    this.#before = before;
    this.#own = own;
    this.#changed = changed;
  }

  read(page: number): Uint8Array {
    return (this.#changed.has(page) ? this.#own : this.#before).read(page);
  }

  has(page: number): boolean {
    return (this.#changed.has(page) ? this.#own : this.#before).has(page);
  }

  prefetch(pages: readonly number[]): void {
    this.#own.prefetch(pages.filter((page) => this.#changed.has(page)));
    this.#before.prefetch(pages.filter((page) => !this.#changed.has(page)));
  }
}

/** The states on both sides of one step. */
export interface StepPages {
  readonly before: StatePages;
  readonly after: StatePages;
  /** A superset of the pages that differ. */
  readonly changed: ReadonlySet<number>;
}
