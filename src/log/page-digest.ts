/** Computes page digests, which are used to compare copies with each other or with the pages sent. */
import type { Crc32 } from '../base/crc32.ts';
import type { PageNumber } from './lsn.ts';

/** Scratch space for a page's number and length. All calls share it, as the code is not re-entrant. */
const name = new Uint8Array(8);
const view = new DataView(name.buffer);

/** Extends the digest `before` with one more page. Empty `data` means that the page was never written. */
export function digestWith(crc32: Crc32, before: number, page: PageNumber, data: Uint8Array): number {
  view.setUint32(0, page);
  view.setUint32(4, data.length);
  return crc32(data, crc32(name, before));
}
