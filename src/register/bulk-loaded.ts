/**
 * Defines the initial state of a bulk-loaded volume, whose pages bypassed the log. The volume looks as if all
 * pages had arrived in one MTR that every segment has coalesced and whose records are gone.
 *
 * - Its first run is closed and contains only LSN 1, which is every PG's tail. The pages are stored at that
 *   LSN, where read points see them. The head run is open from LSN 2 and is empty.
 * - Its PGs start above the first configuration version. A storage node that missed the bulk load therefore
 *   knows that it has history to copy, and does not treat its empty segment as complete.
 */
import { type Lsn, toLsn } from '../log/lsn.ts';
import { FIRST_CONFIG_VERSION } from './values.ts';

export const BULK_LOADED_LSN: Lsn = toLsn(1);
export const BULK_LOADED_CONFIG_VERSION = FIRST_CONFIG_VERSION + 1;
