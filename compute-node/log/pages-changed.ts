/** What a primary reports about new durable records to those who follow its volume. */
import { type Lsn, type PageNumber, pgOfPage, toLsn } from '../../src/log/lsn.ts';

export interface PagesChanged {
  readonly firstLsn: Lsn;
  /** The pages with new versions, in LSN order: `firstLsn` changed the first, the next LSN the second, and so on. */
  readonly pages: readonly PageNumber[];
  /** Present, with no pages, for a large commit. Any page may then have changed. */
  readonly span?: {
    readonly lastLsn: Lsn;
    /** Each PG's last record at `lastLsn`, by PG index. */
    readonly tails: readonly Lsn[];
  };
}

/** Updates the SCL that a segment of each PG needs to serve the newest state, and returns that state's LSN. */
export function followChanges({ firstLsn, pages, span }: PagesChanged, pgPages: number, scls: Lsn[]): Lsn {
  for (const [i, page] of pages.entries()) scls[pgOfPage(page, pgPages)] = toLsn(firstLsn + i);
  for (const [pg, tail] of span?.tails.entries() ?? []) scls[pg] = tail;
  return span?.lastLsn ?? toLsn(firstLsn + pages.length - 1);
}
