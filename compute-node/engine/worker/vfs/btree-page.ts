/**
 * Finds the children of interior b-tree pages for read-ahead. The results are only hints, because other kinds of
 * pages can look like interior pages.
 */
import { BtreePage, kindOfPage, unlessDamaged } from '../../database-file/btree-page.ts';

/** Returns a cached page or null. The next call may overwrite the bytes. */
export type LookUp = (page: number) => Uint8Array | null;

export function isInteriorPage(page: number, data: Uint8Array): boolean {
  const kind = kindOfPage(page, data);
  return kind === 'table-interior' || kind === 'index-interior';
}

/** Returns the child page numbers in order, or none if the page is malformed. */
export function childrenOf(page: number, data: Uint8Array): number[] {
  return BtreePage.parse(page, data)?.children() ?? [];
}

export function isParentOf(child: number, page: number, data: Uint8Array): boolean {
  return BtreePage.parse(page, data)?.hasChild(child) ?? false;
}

/** Returns the child of an interior table page that would hold the rowid, or null for any other page. */
export function childHolding(page: number, data: Uint8Array, rowid: bigint): number | null {
  const node = BtreePage.parse(page, data);
  const child = node === null || node.hasPayloads ? null : unlessDamaged(() => node.childHolding(rowid));
  return child !== null && child > 1 ? child : null;
}
