/**
 * Recognizes the pages of a SQLite database that are in no b-tree: free pages, overflow pages and pointer map
 * pages (sqlite.org/fileformat2.html, sections 1.5, 1.7 and 1.8). The module is pure.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { kindOfPage } from './btree-page.ts';
import { u32 } from './sqlite-header.ts';

/** The number of free pages follows this header field. */
export const FIRST_TRUNK_AT = 32;
/** This header field is 0 unless the database has auto_vacuum, and therefore pointer maps. */
const LARGEST_ROOT_AT = 52;
/** The distance between pointer map pages. Each has five bytes for every page up to the next one. */
const POINTER_MAP_STRIDE = Math.floor(PAGE_SIZE_BYTES / 5) + 1;

export function hasPointerMaps(page1: Uint8Array): boolean {
  return u32(page1, LARGEST_ROOT_AT) !== 0;
}

/** The result applies only to a database that has pointer maps. */
export function isPointerMap(page: number): boolean {
  return (page - 2) % POINTER_MAP_STRIDE === 0;
}

/**
 * An overflow page begins with the number of the next one, so it can resemble a b-tree page only in a
 * database of more than 2^25 pages.
 */
export function mayBeOverflow(page: number, data: Uint8Array, lastPage: number): boolean {
  return page !== 1 && (kindOfPage(page, data) === null || u32(data, 0) <= lastPage);
}

/**
 * Walks the free list, and removes its pages from a set. The caller reads the list's trunk pages, so that it
 * can read synchronously or asynchronously.
 */
export class FreePageRemover {
  readonly #pages: Set<number>;
  /** The list of a damaged database may be a cycle. */
  readonly #visited = new Set<number>();
  #trunk: number;

  constructor(page1: Uint8Array, pages: Set<number>) {
    this.#pages = pages;
    this.#trunk = u32(page1, FIRST_TRUNK_AT);
  }

  /** The page to pass to `visit`, or null if the list has ended or the set is empty. */
  get nextTrunk(): number | null {
    return this.#trunk > 1 && this.#pages.size > 0 && !this.#visited.has(this.#trunk) ? this.#trunk : null;
  }

  visit(trunk: Uint8Array): void {
    this.#visited.add(this.#trunk);
    this.#pages.delete(this.#trunk);
    const leaves = Math.min(u32(trunk, 4), trunk.length / 4 - 2);
    for (let index = 0; index < leaves; index += 1) this.#pages.delete(u32(trunk, 8 + 4 * index));
    this.#trunk = u32(trunk, 0);
  }
}
