/**
 * Pages with new versions, in LSN order: `firstLsn` changed the first, the next LSN the second, and so on.
 */
import type { Lsn, PageNumber } from '../../src/log/lsn.ts';

export interface PagesChanged {
  readonly firstLsn: Lsn;
  readonly pages: readonly PageNumber[];
}
