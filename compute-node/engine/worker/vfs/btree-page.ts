/**
 * Parses the one part of SQLite's file format that read-ahead needs: an interior b-tree page lists its
 * children in key order.
 */
import { varint } from '../../database-file/btree-cells.ts';
import { u16, u32 } from '../../database-file/sqlite-header.ts';

/** Returns a cached page or null. The next call may overwrite the bytes. */
export type LookUp = (page: number) => Uint8Array | null;

const INTERIOR_INDEX = 0x02;
const INTERIOR_TABLE = 0x05;
const FILE_HEADER_BYTES = 100;

export function isInteriorPage(page: number, data: Uint8Array): boolean {
  const type = data[page === 1 ? FILE_HEADER_BYTES : 0];
  return type === INTERIOR_TABLE || type === INTERIOR_INDEX;
}

/**
 * Returns the child page numbers in order, or none if the page is malformed. The result is only a hint,
 * because other kinds of pages can look like interior pages.
 */
export function childrenOf(page: number, data: Uint8Array): number[] {
  if (!isInteriorPage(page, data)) return [];
  const header = page === 1 ? FILE_HEADER_BYTES : 0;
  const view = new DataView(data.buffer, data.byteOffset, data.byteLength);
  const cells = view.getUint16(header + 3);
  if (header + 12 + cells * 2 > data.length) return [];
  const children: number[] = [];
  for (let i = 0; i < cells; i += 1) {
    const cell = view.getUint16(header + 12 + i * 2);
    if (cell + 4 > data.length) return [];
    children.push(view.getUint32(cell));
  }
  children.push(view.getUint32(header + 8));
  return children;
}

/** Returns the child of an interior table page that would hold the rowid, or null for any other page. */
export function childHolding(page: number, data: Uint8Array, rowid: bigint): number | null {
  const header = page === 1 ? FILE_HEADER_BYTES : 0;
  const cells = u16(data, header + 3);
  if (data[header] !== INTERIOR_TABLE || header + 12 + cells * 2 > data.length) return null;
  let child = u32(data, header + 8);
  for (let low = 0, high = cells; low < high; ) {
    const middle = (low + high) >>> 1;
    const cell = u16(data, header + 12 + middle * 2);
    const key = varint(data, cell + 4);
    if (key === null) return null;
    if (key.value < rowid) low = middle + 1;
    else [high, child] = [middle, u32(data, cell)];
  }
  return child > 1 ? child : null;
}
