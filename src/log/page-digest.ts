/** Digests of pages: what copies are compared by, be it with each other or with what was sent. */
import type { Crc32 } from '../base/crc32.ts';
import type { PageNumber } from './lsn.ts';

/** Number and length of a page. One thread, no re-entry: shared by all calls. */
const name = new Uint8Array(8);
const view = new DataView(name.buffer);

/** The digest of all pages before, with one more behind them. No bytes: the page was never written. */
export function digestWith(crc32: Crc32, before: number, page: PageNumber, data: Uint8Array): number {
  view.setUint32(0, page);
  view.setUint32(4, data.length);
  return crc32(data, crc32(name, before));
}
