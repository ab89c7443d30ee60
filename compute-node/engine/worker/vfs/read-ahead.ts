/**
 * Predicts which pages a connection will read next from those that it has read. A prediction is only a hint,
 * and a wrong one costs a fetch.
 *
 * It follows three kinds of streams. *Siblings* are the children of an interior b-tree page in key order, which
 * a table or index scan visits wherever they are in the file. *Neighbours* are consecutive pages (overflow
 * chains, a freshly loaded table). *Lookups* are the table pages to which the entries of an index leaf lead
 * (index-lookups.ts). A stream's window doubles with each miss that it explains, from 4 to
 * MAX_WINDOW_PAGES. Siblings are followed by their cousins if they are too few to fill a window.
 *
 * A miss that fits no stream is *scattered*, and is fetched alone. A transaction with many of those, such as one that
 * maintains an index with random keys, gets all children of an interior page once several of them have missed.
 *
 * A stream begins when a miss follows a recent read or a recent miss. Misses are remembered separately, because the
 * inner loop of a join reads hundreds of cached pages between two pages of its outer loop.
 */
import { childrenOf, isParentOf, type LookUp } from './btree-page.ts';
import { IndexLookups } from './index-lookups.ts';

/** The largest window: 1 MiB, which several storage nodes serve at once. */
export const MAX_WINDOW_PAGES = 256;
const FIRST_WINDOW_PAGES = 4;
/** The statement waits for the first window under each interior page, so that one is smaller. */
const MAX_CARRIED_PAGES = 64;
const CACHED_READS = 8;
const CACHED_INTERIORS = 64;
/** An ordinary miss looks for its parent only among this many of them, because the search takes time. */
const RECENT_INTERIORS = 8;
/** Up to this many scattered misses of a transaction are always fetched alone. */
const FEW_SCATTERED_MISSES = 16;
/** A request costs about as much as this many more pages in another request. */
const PAGES_PER_REQUEST_COST = 32;
const CACHED_MISSES = 16;
const MAX_STREAMS = 4;
/** A stream of neighbours has this many of the largest windows. */
const NEIGHBOUR_WINDOWS = 8;

/** A sequence of pages in their predicted read order. */
interface Stream {
  /** The parent page of a sibling stream, the index leaf of a lookup stream, or 0 for a neighbour stream. */
  readonly interior: number;
  readonly pages: readonly number[];
  /** The index of the first page that has not been requested yet. */
  next: number;
  window: number;
}

interface Miss {
  /** The parent of the page that missed, or 0 if it is unknown. */
  readonly interior: number;
  /** The page that a scan would read next. */
  readonly successor: number;
}

interface Siblings {
  readonly interior: number;
  readonly children: readonly number[];
  /** The position of the page whose siblings these are. */
  readonly index: number;
}

export interface Plan {
  /** The pages to fetch now, starting with the one that missed. */
  readonly now: readonly number[];
  readonly stream: Stream | null;
}

/** Tracks the access pattern of one connection. */
export class ReadAhead {
  readonly lookups = new IndexLookups();
  readonly #limit: number;
  #maxWindow: number;
  readonly #reads: number[] = [];
  readonly #interiors: number[] = [];
  readonly #misses: Miss[] = [];
  readonly #streams: Stream[] = [];
  #readAt = 0;
  #carriedWindow = 0;
  #scatteredMisses = 0;
  /** The scattered misses of this transaction by their parent, apart from the first few. */
  #scatteredUnder: Map<number, number> | null = null;

  constructor(maxWindowPages = MAX_WINDOW_PAGES) {
    this.#limit = Math.max(1, Math.min(MAX_WINDOW_PAGES, maxWindowPages));
    this.#maxWindow = this.#limit;
  }

  /** Keeps the windows so small that those in flight do not evict one another from a cache of this size. */
  fitTo(cachePages: number): void {
    this.#maxWindow = Math.max(1, Math.min(this.#limit, cachePages >>> 3));
  }

  noteTransaction(): void {
    this.#scatteredMisses = 0;
    this.#scatteredUnder = null;
  }

  /** Records a page read. Call it for both hits and misses. */
  noteRead(page: number, isInterior: boolean): void {
    if (isInterior) {
      const known = this.#interiors.indexOf(page);
      if (known >= 0) this.#interiors.splice(known, 1);
      else if (this.#interiors.length === CACHED_INTERIORS) this.#interiors.pop();
      this.#interiors.unshift(page);
      return;
    }
    this.#reads[this.#readAt] = page;
    this.#readAt = (this.#readAt + 1) % CACHED_READS;
  }

  /** Plans the fetch for a miss. `lastPage` is the database's size. */
  planMiss(page: number, lastPage: number, lookUp: LookUp): Plan {
    const earlier = this.#misses.find(({ successor }) => successor === page);
    const recent = this.#interiors.slice(0, RECENT_INTERIORS);
    const siblings = siblingsOf(page, earlier?.interior ? [earlier.interior, ...recent] : recent, lookUp);
    const successor = siblings?.children[siblings.index + 1] ?? page + 1;
    this.#misses.unshift({ interior: siblings?.interior ?? 0, successor });
    if (this.#misses.length > CACHED_MISSES) this.#misses.pop();
    if (siblings !== null) {
      const { interior, children, index } = siblings;
      const before = children[index - 1];
      const follows =
        before === undefined
          ? this.#carriedWindow > 0
          : earlier !== undefined || this.#reads.includes(before);
      if (follows) return this.#follow(interior, this.#withCousins(siblings, lookUp), index);
    }
    if (earlier !== undefined || this.#reads.includes(page - 1)) {
      const end = Math.max(page, Math.min(lastPage, page + this.#maxWindow * NEIGHBOUR_WINDOWS));
      const neighbours = Array.from({ length: end - page + 1 }, (_, i) => page + i);
      return this.#follow(0, neighbours, 0);
    }
    const looked = this.#maxWindow > 1 ? this.lookups.predict(page, lookUp) : null;
    if (looked !== null) return this.#follow(this.lookups.indexLeaf, looked, 0);
    return { now: [page, ...this.#besideScattered(page, lookUp)], stream: null };
  }

  /** Returns the stream's next window, which is empty at the end of the stream. */
  nextWindow(stream: Stream): readonly number[] {
    const pages = stream.pages.slice(stream.next, stream.next + stream.window);
    stream.next += pages.length;
    stream.window = Math.min(this.#maxWindow, stream.window * 2);
    // The scan will probably continue under the next interior page, so carry the window size over.
    if (stream.interior !== 0 && stream.next >= stream.pages.length) this.#carriedWindow = stream.window;
    return pages;
  }

  #follow(interior: number, pages: readonly number[], index: number): Plan {
    const page = pages[index] as number;
    const known = this.#streams.findIndex((s) => s.interior === interior && s.pages.includes(page));
    let window = 0;
    if (index === 0 && interior !== 0) {
      window = Math.min(MAX_CARRIED_PAGES, this.#carriedWindow);
      this.#carriedWindow = 0;
    }
    if (known >= 0) {
      window = (this.#streams[known] as Stream).window;
      this.#streams.splice(known, 1);
    }
    const stream: Stream = {
      interior,
      pages,
      next: index,
      window: Math.min(this.#maxWindow, Math.max(FIRST_WINDOW_PAGES, window)),
    };
    this.#streams.unshift(stream);
    if (this.#streams.length > MAX_STREAMS) this.#streams.pop();
    return { now: this.nextWindow(stream), stream };
  }

  /** Appends the children of the following interior pages, as far as those are cached. */
  #withCousins({ interior, children }: Siblings, lookUp: LookUp): readonly number[] {
    if (children.length >= MAX_CARRIED_PAGES) return children;
    const above = siblingsOf(interior, this.#interiors, lookUp);
    const pages = [...children];
    for (const uncle of above?.children.slice(above.index + 1) ?? []) {
      const data = pages.length < this.#maxWindow ? lookUp(uncle) : null;
      if (data === null) break;
      pages.push(...childrenOf(uncle, data));
    }
    return pages;
  }

  /** Returns the siblings of a scattered miss, once the misses among them have cost as much as they all would. */
  #besideScattered(page: number, lookUp: LookUp): readonly number[] {
    this.#scatteredMisses += 1;
    if (this.#scatteredMisses <= FEW_SCATTERED_MISSES) return [];
    const siblings = siblingsOf(page, this.#interiors, lookUp);
    if (siblings === null) return [];
    const { interior, children, index } = siblings;
    this.#scatteredUnder ??= new Map();
    const earlier = this.#scatteredUnder.get(interior) ?? 0;
    const isDue = earlier * PAGES_PER_REQUEST_COST >= children.length;
    this.#scatteredUnder.set(interior, isDue ? 0 : earlier + 1);
    return isDue
      ? [...children.slice(index + 1), ...children.slice(0, index)].slice(0, this.#maxWindow - 1)
      : [];
  }
}

/** Looks for the page among the children of the interior pages. */
function siblingsOf(page: number, interiors: readonly number[], lookUp: LookUp): Siblings | null {
  for (const interior of interiors) {
    const data = lookUp(interior);
    if (data === null || !isParentOf(page, interior, data)) continue;
    const children = childrenOf(interior, data);
    const index = children.indexOf(page);
    if (index >= 0) return { interior, children, index };
  }
  return null;
}
