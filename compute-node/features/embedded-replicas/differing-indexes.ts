/**
 * Finds an index that libSQL would compute differently, so that it would miss rows in a copy of the volume's pages.
 * It prints a REAL with 15 digits where Tidemark prints up to 17.
 */
import { closing } from '../../../src/base/cleanup.ts';
import { type Engine, SqlFailure } from '../../engine/api.ts';
import { BtreePage } from '../../engine/database-file/btree-page.ts';
import type { IndexedReals, IndexedValue } from '../../engine/sql/indexed-reals.ts';
import { quoted } from '../../engine/sql/names.ts';
import { tryQueries } from '../../engine/volume/queries.ts';
import type { Page } from './api.ts';

/** A gRPC message is cut after 300 characters. */
const MAX_NAME_CHARS = 64;
/** An overflow page begins with a page number, which looks like the type of a b-tree page from here on. */
const FIRST_AMBIGUOUS_PAGE = 2 ** 25;

export type RowidRange = readonly [first: bigint, last: bigint];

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

/** Returns a query with a row if a value has another text in libSQL. */
export function differenceQuery(table: string, { sql, where }: IndexedValue, rows: string = '1'): string {
  return `SELECT 1 FROM main.${quoted(table)} WHERE ${rows} AND CASE WHEN (${where}) AND typeof(${sql}) = 'real'
    THEN CAST(${sql} AS TEXT) <> printf('%!.15g', ${sql}) END LIMIT 1`;
}

/** Returns a sentence about the first such index, or null if the rows give libSQL the same entries. Without `rows`, it reads whole tables. */
export async function findDifferingIndex(
  engine: Engine,
  indexes: readonly IndexedReals[],
  rows: readonly RowidRange[] | null = null,
): Promise<string | null> {
  if (indexes.length === 0) return null;
  await using connection = closing(await engine.connect({ readonly: true, isInternal: true }));
  for (const { index, table, hasRowid, operands } of indexes) {
    for (const operand of operands) {
      const queries =
        rows !== null && hasRowid
          ? rows.map((args) => ({ sql: differenceQuery(table, operand, 'rowid BETWEEN ? AND ?'), args }))
          : [{ sql: differenceQuery(table, operand), args: [] }];
      const results = await tryQueries(connection, queries, 'strong');
      // An operand can fail on rows for which the index does not compute it, or need a function that is missing.
      for (const { error } of results)
        if (error && error.code !== 'SQLITE_ERROR') throw new SqlFailure(error);
      if (results.some((result) => result.rows.length > 0))
        return `${index.slice(0, MAX_NAME_CHARS)} depends on the text of a REAL, which libSQL prints with fewer digits, so it would miss rows there`;
    }
  }
  return null;
}
