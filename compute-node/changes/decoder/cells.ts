/**
 * Reads single cells of b-tree pages (sqlite.org/fileformat2.html, section 1.6). Most cells of a changed page
 * are only compared as bytes, so nothing here parses a whole page.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import {
  chainOf,
  kindOfPage,
  localBytes,
  OVERFLOW_CONTENT_BYTES,
  type Payload,
  varint,
} from '../../engine/database-file/btree-cells.ts';
import { HEADER_BYTES, u16, u32 } from '../../engine/database-file/sqlite-header.ts';
import { FETCH_PAGES, pageCount, type StatePages } from './pages.ts';

/** A row or an index entry. `rowid` is null outside rowid tables. */
export interface Cell extends Payload {
  readonly rowid: bigint | null;
}

/** The least that is read ahead along an overflow chain. Rows written together have adjacent chains. */
const MIN_READ_AHEAD = 8;

export class BtreePage {
  readonly page: number;
  readonly data: Uint8Array;
  readonly isLeaf: boolean;
  /** True in a rowid table, and false in an index or a WITHOUT ROWID table. */
  readonly hasRowids: boolean;
  readonly cellCount: number;
  readonly #pointersAt: number;

  /** Returns null if the page is not a b-tree page. A freed page may still look like one. */
  static parse(page: number, data: Uint8Array): BtreePage | null {
    const kind = kindOfPage(page, data);
    if (kind === null) return null;
    const isLeaf = kind === 'table-leaf' || kind === 'index-leaf';
    return new BtreePage(page, data, isLeaf, kind === 'table-leaf' || kind === 'table-interior');
  }

  /** Reads a page that a tree refers to. Throws CORRUPT if it is not a b-tree page. */
  static read(pages: StatePages, page: number): BtreePage {
    const parsed = BtreePage.parse(page, pages.read(page));
    if (parsed === null) throw damaged(page);
    return parsed;
  }

  private constructor(page: number, data: Uint8Array, isLeaf: boolean, hasRowids: boolean) {
    const headerAt = page === 1 ? HEADER_BYTES : 0;
    this.page = page;
    this.data = data;
    this.isLeaf = isLeaf;
    this.hasRowids = hasRowids;
    this.cellCount = u16(data, headerAt + 3);
    this.#pointersAt = headerAt + (isLeaf ? 8 : 12);
  }

  /** False for an interior page of a rowid table, whose cells are only separators. */
  get hasPayloads(): boolean {
    return this.isLeaf || !this.hasRowids;
  }

  /** Returns the child to the left of cell `index`, or the rightmost child for `cellCount`. */
  child(index: number): number {
    return u32(this.data, index === this.cellCount ? this.#pointersAt - 4 : this.#offset(index));
  }

  rowid(index: number): bigint {
    const at = this.#offset(index);
    const rowid = varint(this.data, this.isLeaf ? skipVarint(this.data, at) : at + 4);
    if (rowid === null) throw damaged(this.page);
    return rowid.value;
  }

  cell(index: number): Cell {
    const { data } = this;
    const at = this.#bodyAt(index);
    const sizeBytes = smallVarint(data, at);
    const start = this.#payloadAt(at);
    const end = start + localBytes(sizeBytes, this.hasRowids);
    const isLong = end - start < sizeBytes;
    if (!(end + (isLong ? 4 : 0) <= PAGE_SIZE_BYTES)) throw damaged(this.page);
    const rowid = this.hasRowids ? this.rowid(index) : null;
    return { rowid, local: data.subarray(start, end), sizeBytes, overflowPage: isLong ? u32(data, end) : 0 };
  }

  /** Returns true if the two cells have the same bytes, including the number of any first overflow page. */
  isSameCell(index: number, other: BtreePage, otherIndex: number): boolean {
    const { data } = this;
    const otherData = other.data;
    const start = this.#bodyAt(index);
    const shift = other.#bodyAt(otherIndex) - start;
    const sizeBytes = smallVarint(data, start);
    const local = localBytes(sizeBytes, this.hasRowids);
    const end = this.#payloadAt(start) + local + (local < sizeBytes ? 4 : 0);
    if (!(end <= PAGE_SIZE_BYTES)) throw damaged(this.page);
    for (let at = start; at < end; at += 1) if (data[at] !== otherData[at + shift]) return false;
    return true;
  }

  #offset(index: number): number {
    return u16(this.data, this.#pointersAt + 2 * index);
  }

  /** Returns where the cell's payload size is stored. */
  #bodyAt(index: number): number {
    return this.#offset(index) + (this.isLeaf ? 0 : 4);
  }

  #payloadAt(bodyAt: number): number {
    const at = skipVarint(this.data, bodyAt);
    return this.hasRowids ? skipVarint(this.data, at) : at;
  }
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

/** Decodes a varint that is a size or a serial type, and therefore fits a number. */
export function smallVarint(data: Uint8Array, start: number): number {
  let value = 0;
  for (let at = start; ; at += 1) {
    const byte = data[at] ?? 0;
    value = value * 128 + (byte & 0x7f);
    if (byte < 0x80) return value;
  }
}

export function skipVarint(data: Uint8Array, start: number): number {
  let at = start;
  while ((data[at] ?? 0) >= 0x80 && at < start + 8) at += 1;
  return at + 1;
}

export function damaged(page: number): TidemarkError {
  return new TidemarkError('CORRUPT', `page ${page} of the database is malformed`, {
    nextStep: 'Run PRAGMA integrity_check on the volume.',
  });
}
