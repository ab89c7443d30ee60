/**
 * Reads SQLite's b-tree pages (sqlite.org/fileformat2.html, section 1.6). The module is pure. A cell is decoded only
 * when it is asked for, because most cells of a changed page are only compared as bytes.
 *
 * A page can contain anything: a freed page keeps its old content, and an overflow page holds a client's
 * bytes. A successful parse does not prove that the page is in a tree, so the caller must verify that.
 */
import { countLeadingIndexes } from '../../../src/base/bisect.ts';
import { TidemarkError, tryOr } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { HEADER_BYTES, u16, u32 } from './sqlite-header.ts';

const TYPE = { indexInterior: 0x02, tableInterior: 0x05, indexLeaf: 0x0a, tableLeaf: 0x0d } as const;
const LEAF_HEADER_BYTES = 8;
const INTERIOR_HEADER_BYTES = 12;
/** The header of a free block. A smaller cell is padded to this size, so that it can become one. */
const MIN_BLOCK_BYTES = 4;

/**
 * The limits on the payload bytes that a cell stores in its own page: the maximum in a table leaf, the
 * maximum in an index page, and the minimum when the rest goes to overflow pages.
 */
const MAX_TABLE_LOCAL = PAGE_SIZE_BYTES - 35;
const MAX_INDEX_LOCAL = Math.floor(((PAGE_SIZE_BYTES - 12) * 64) / 255) - 23;
const MIN_LOCAL = Math.floor(((PAGE_SIZE_BYTES - 12) * 32) / 255) - 23;
/** The payload bytes in one overflow page. They follow the 4-byte number of the next page. */
export const OVERFLOW_CONTENT_BYTES = PAGE_SIZE_BYTES - 4;

export type PageKind = 'index-interior' | 'table-interior' | 'index-leaf' | 'table-leaf';

/** The record of a row or an index entry: the part stored in this page, and where the rest begins. */
export interface Payload {
  readonly local: Uint8Array;
  readonly sizeBytes: number;
  /** The first overflow page, or 0 if the whole payload is local. */
  readonly overflowPage: number;
}

/** A row or an index entry. `rowid` is null outside rowid tables. */
export interface Cell extends Payload {
  readonly rowid: bigint | null;
}

/** All that a page holds. Child i precedes cell i, and a leaf has no children. */
export interface PageContents {
  readonly children: readonly number[];
  /** The rows or index entries. An interior page of a rowid table has none. */
  readonly cells: readonly Cell[];
}

/** The overflow pages that hold the rest of a payload. */
export interface OverflowChain {
  readonly firstPage: number;
  readonly pages: number;
}

export function chainOf({ local, sizeBytes, overflowPage }: Payload): OverflowChain {
  const pages = Math.ceil((sizeBytes - local.length) / OVERFLOW_CONTENT_BYTES);
  return { firstPage: overflowPage, pages: overflowPage === 0 ? 0 : pages };
}

/** Returns the kind that the page's type byte indicates, or null if it is not a b-tree type. */
export function kindOfPage(page: number, data: Uint8Array): PageKind | null {
  switch (data[headerAt(page)]) {
    case TYPE.indexInterior:
      return 'index-interior';
    case TYPE.tableInterior:
      return 'table-interior';
    case TYPE.indexLeaf:
      return 'index-leaf';
    case TYPE.tableLeaf:
      return 'table-leaf';
    default:
      return null;
  }
}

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

  private constructor(page: number, data: Uint8Array, isLeaf: boolean, hasRowids: boolean) {
    this.page = page;
    this.data = data;
    this.isLeaf = isLeaf;
    this.hasRowids = hasRowids;
    this.cellCount = u16(data, headerAt(page) + 3);
    this.#pointersAt = headerAt(page) + (isLeaf ? LEAF_HEADER_BYTES : INTERIOR_HEADER_BYTES);
  }

  /** False for an interior page of a rowid table, whose cells are only separators. */
  get hasPayloads(): boolean {
    return this.isLeaf || !this.hasRowids;
  }

  /** Returns the child to the left of cell `index`, or the rightmost child for `cellCount`. */
  child(index: number): number {
    return u32(this.data, index === this.cellCount ? this.#pointersAt - 4 : this.#offset(index));
  }

  /** Returns the children in key order. A leaf and a malformed page have none. */
  children(): number[] {
    if (this.isLeaf || !this.#hasValidOffsets()) return [];
    const children: number[] = [];
    for (let index = 0; index <= this.cellCount; index += 1) children.push(this.child(index));
    return children;
  }

  /** Returns true if `page` is among the children. Most cells are ruled out by one byte, because every miss asks. */
  hasChild(page: number): boolean {
    const { data } = this;
    const end = this.#pointersAt + 2 * this.cellCount;
    if (this.isLeaf || end > PAGE_SIZE_BYTES) return false;
    const lowByte = page & 0xff;
    for (let at = this.#pointersAt; at < end; at += 2) {
      const offset = ((data[at] as number) << 8) | (data[at + 1] as number);
      if (data[offset + 3] === lowByte && u32(data, offset) === page) return true;
    }
    return this.child(this.cellCount) === page;
  }

  /** Returns the child of an interior page of a rowid table whose range contains the rowid. */
  childHolding(rowid: bigint): number {
    return this.child(countLeadingIndexes(this.cellCount, (cell) => this.rowid(cell) < rowid));
  }

  /** Decodes the whole page. Returns null if it is malformed, and so cannot be part of a tree. */
  contents(): PageContents | null {
    if (!this.#hasValidOffsets()) return null;
    const children = this.children();
    const cells: Cell[] = [];
    const isDecoded = unlessDamaged(() => {
      for (let index = 0; index < this.cellCount; index += 1) {
        if (this.hasPayloads) cells.push(this.cell(index));
        else this.rowid(index);
      }
      return cells.every(
        ({ local, sizeBytes, overflowPage }) => local.length === sizeBytes || overflowPage > 1,
      );
    });
    return isDecoded === true && children.every((child) => child > 1) ? { children, cells } : null;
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
    const end = this.#cellEnd(index);
    if (!(end <= PAGE_SIZE_BYTES)) throw damaged(this.page);
    for (let at = start; at < end; at += 1) if (data[at] !== otherData[at + shift]) return false;
    return true;
  }

  /** Returns the payloads that continue in overflow pages. A malformed page has none. */
  longPayloads(): Payload[] {
    const maxLocal = this.hasRowids ? MAX_TABLE_LOCAL : MAX_INDEX_LOCAL;
    const long: Payload[] = [];
    const isRead = unlessDamaged(() => {
      for (let index = 0; this.hasPayloads && index < this.cellCount; index += 1)
        if (smallVarint(this.data, this.#bodyAt(index)) > maxLocal) long.push(this.cell(index));
      return true;
    });
    return isRead ? long : [];
  }

  /**
   * Returns a copy with zeros in the gap before the cells, in the free blocks and in the fragments. Returns null unless
   * those and the cells add up to the page.
   */
  withoutUnusedSpace(): Uint8Array | null {
    if (!this.#hasValidOffsets()) return null;
    const { data } = this;
    const header = headerAt(this.page);
    const [pointersEnd, cellsAt] = [this.#pointersAt + 2 * this.cellCount, u16(data, header + 5)];
    const fragmentBytes = data[header + 7] as number;
    const copy = new Uint8Array(data).fill(0, pointersEnd, cellsAt);
    // Nothing lists the fragments, so a page that has some is filled cell by cell.
    if (fragmentBytes > 0) copy.fill(0, cellsAt);
    let bytes = cellsAt + fragmentBytes;
    for (let at = u16(data, header + 1); at !== 0; at = u16(data, at)) {
      const sizeBytes = u16(data, at + 2);
      bytes += sizeBytes;
      if (at < cellsAt || sizeBytes < MIN_BLOCK_BYTES || bytes > PAGE_SIZE_BYTES) return null;
      copy.fill(0, at, at + sizeBytes).set(data.subarray(at, at + MIN_BLOCK_BYTES), at);
    }
    for (let index = 0; index < this.cellCount; index += 1) {
      const [start, end] = [this.#offset(index), this.#cellEnd(index)];
      if (start < cellsAt) return null;
      if (fragmentBytes > 0) copy.set(data.subarray(start, end), start);
      if (end < start + MIN_BLOCK_BYTES) copy.fill(0, end, start + MIN_BLOCK_BYTES);
      bytes += Math.max(end - start, MIN_BLOCK_BYTES);
    }
    return bytes === PAGE_SIZE_BYTES ? copy : null;
  }

  #cellEnd(index: number): number {
    const start = this.#bodyAt(index);
    if (!this.hasPayloads) return skipVarint(this.data, start);
    const sizeBytes = smallVarint(this.data, start);
    const local = localBytes(sizeBytes, this.hasRowids);
    return this.#payloadAt(start) + local + (local < sizeBytes ? 4 : 0);
  }

  #hasValidOffsets(): boolean {
    const cellsAt = this.#pointersAt + 2 * this.cellCount;
    if (this.data.length !== PAGE_SIZE_BYTES || cellsAt > PAGE_SIZE_BYTES) return false;
    for (let index = 0; index < this.cellCount; index += 1) {
      const offset = this.#offset(index);
      if (offset < cellsAt || offset + 4 > PAGE_SIZE_BYTES) return false;
    }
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

/** Decodes a varint: a 64-bit two's complement integer with seven bits per byte, and eight in the ninth. */
export function varint(
  data: Uint8Array,
  at: number,
): { readonly value: bigint; readonly end: number } | null {
  if (at < 0) return null;
  let low = 0;
  for (let i = 0; i < 4; i += 1) {
    const byte = data[at + i];
    if (byte === undefined) return null;
    low = low * 128 + (byte & 0x7f);
    if (byte < 0x80) return { value: BigInt(low), end: at + i + 1 };
  }
  let value = BigInt(low);
  for (let i = 4; i < 9; i += 1) {
    const byte = data[at + i];
    if (byte === undefined) return null;
    if (i === 8) return { value: BigInt.asIntN(64, (value << 8n) | BigInt(byte)), end: at + 9 };
    value = (value << 7n) | BigInt(byte & 0x7f);
    if (byte < 0x80) return { value, end: at + i + 1 };
  }
  return null;
}

function headerAt(page: number): number {
  return page === 1 ? HEADER_BYTES : 0;
}

/** Returns how many bytes of a payload its cell stores in its own page. */
function localBytes(sizeBytes: number, isOfTable: boolean): number {
  const maxLocal = isOfTable ? MAX_TABLE_LOCAL : MAX_INDEX_LOCAL;
  if (sizeBytes <= maxLocal) return sizeBytes;
  const surplus = MIN_LOCAL + ((sizeBytes - MIN_LOCAL) % OVERFLOW_CONTENT_BYTES);
  return surplus <= maxLocal ? surplus : MIN_LOCAL;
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

/** Returns null if `read` meets a malformed page or record. */
export function unlessDamaged<T>(read: () => T): T | null {
  return tryOr(read, null, 'CORRUPT');
}
