/** Reads the b-tree pages and the overflow chains of one state. */
import {
  BtreePage,
  type Cell,
  chainOf,
  damaged,
  OVERFLOW_CONTENT_BYTES,
} from '../../../engine/database-file/btree-page.ts';
import { u32 } from '../../../engine/database-file/sqlite-header.ts';
import { FETCH_PAGES, pageCount, type StatePages } from './pages.ts';

/** The least that is read ahead along an overflow chain. Rows written together have adjacent chains. */
const MIN_READ_AHEAD = 8;

/** Reads a page that a tree refers to. Throws CORRUPT if it is not a b-tree page. */
export function readNode(pages: StatePages, page: number): BtreePage {
  const node = BtreePage.parse(page, pages.read(page));
  if (node === null) throw damaged(page);
  return node;
}

/** Yields each page of the cell's overflow chain. */
export function* overflowPages(pages: StatePages, cell: Cell): Generator<readonly [number, Uint8Array]> {
  const last = pageCount(pages);
  let page = cell.overflowPage;
  for (let left = chainOf(cell).pages; left > 0; left -= 1) {
    if (page < 2 || page > last || left > last) throw damaged(page);
    if (!pages.has(page)) {
      // Chains are usually contiguous.
      const length = Math.min(Math.max(left, MIN_READ_AHEAD), FETCH_PAGES, last - page + 1);
      pages.prefetch(Array.from({ length }, (_, index) => page + index));
    }
    const data = pages.read(page);
    yield [page, data];
    page = u32(data, 0);
  }
}

/** Returns the cell's whole record. */
export function recordOf(pages: StatePages, cell: Cell): Uint8Array {
  if (cell.overflowPage === 0) return cell.local;
  const parts = [cell.local];
  for (const [, data] of overflowPages(pages, cell)) parts.push(data.subarray(4, 4 + OVERFLOW_CONTENT_BYTES));
  return Buffer.concat(parts, cell.sizeBytes);
}
