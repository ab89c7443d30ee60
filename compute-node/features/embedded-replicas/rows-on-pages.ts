/** Finds the rows that an update of some pages can have changed. */
import { BtreePage } from '../../engine/database-file/btree-page.ts';
import type { RowidRange } from './libsql/unproven-indexes.ts';
import type { Page } from './api.ts';

/** An overflow page begins with a page number, which looks like the type of a b-tree page from here on. */
const FIRST_AMBIGUOUS_PAGE = 2 ** 25;

/**
 * Returns ranges that include the rowid of every row on these pages, of whichever table. Returns null if one may be
 * an overflow page, whose row can change without its leaf.
 */
export function rowsOnPages(pages: readonly Page[], databasePages: number): readonly RowidRange[] | null {
  if (databasePages >= FIRST_AMBIGUOUS_PAGE) return null;
  const ranges: RowidRange[] = [];
  for (const { page, data } of pages) {
    const cells = BtreePage.parse(page, data)?.contents()?.cells;
    if (cells === undefined) return null;
    const [first, last] = [cells[0]?.rowid ?? null, cells.at(-1)?.rowid ?? null];
    if (first !== null && last !== null) ranges.push([first, last]);
  }
  return ranges;
}
