/**
 * Predicts the table pages of an index range scan that looks up each entry's row. The index leaf lists the rowids
 * in the order of the scan, and the table's interior pages say where each one is.
 *
 * SQLite does not tell its VFS what it is doing. The scan is recognized when the last table leaf that was read and
 * the page that missed belong to nearby entries of the last index leaf. Pages may hold anything, so every result
 * is only a hint.
 */
import { tryOr } from '../../../../src/base/errors.ts';
import { BtreePage, type Cell, kindOfPage } from '../../database-file/btree-page.ts';
import { compareKeys, decodeRecord, type RawValue } from '../../database-file/record.ts';
import { childHolding, childrenOf, type LookUp } from './btree-page.ts';

/** The rows of this many entries in a row may be cached by SQLite, or be rejected by a condition on the index. */
const MAX_SKIPPED_ENTRIES = 8;
/** No tree is this deep, but a damaged one may have a cycle. */
const MAX_DEPTH = 10;
const MAX_SCHEMA_PAGES = 256;
/** The position of `rootpage` in a row of sqlite_schema. */
const ROOT_COLUMN = 3;
const FIRST_COLUMN = [{ name: '', collation: 'BINARY', isDescending: false }];

interface Entry {
  /** The value of the index's first column. */
  readonly key: RawValue;
  readonly rowid: bigint;
}

export class IndexLookups {
  #indexLeaf = 0;
  /** The entries of the index leaf, once they were needed. */
  #entries: readonly Entry[] | null = null;
  #tableLeaf = 0;
  /** The root of the table that was last scanned in this way. */
  #root = 0;
  /** The schema is searched for another root only once for each index leaf. */
  #hasSearchedSchema = false;

  get indexLeaf(): number {
    return this.#indexLeaf;
  }

  noteRead(page: number, data: Uint8Array): void {
    const kind = kindOfPage(page, data);
    if (kind === 'table-leaf') this.#tableLeaf = page;
    if (kind !== 'index-leaf') return;
    this.#indexLeaf = page;
    this.#entries = null;
    this.#tableLeaf = 0;
    this.#hasSearchedSchema = false;
  }

  /** Returns the pages that the scan will need, starting with the one that missed, or null if there is no scan. */
  predict(page: number, lookUp: LookUp): readonly number[] | null {
    if (this.#indexLeaf === 0 || this.#tableLeaf === 0) return null;
    this.#entries ??= entriesOf(this.#indexLeaf, lookUp);
    const entries = this.#entries;
    const rowids = new Set(rowsOf(this.#tableLeaf, lookUp).map(({ rowid }) => rowid));
    const from = entries.findIndex(({ rowid }) => rowids.has(rowid));
    const previous = entries[from];
    if (previous === undefined || !this.#findRoot(previous.rowid, lookUp)) return null;
    const pageOf = ({ rowid }: Entry): number => descend(this.#root, rowid, lookUp);
    for (const ahead of [entries.slice(from + 1), entries.slice(0, from).reverse()]) {
      const at = ahead.slice(0, MAX_SKIPPED_ENTRIES).findIndex((entry) => pageOf(entry) === page);
      if (at < 0) continue;
      // A search for one value ends where that value does.
      const hasSameKey = ({ key }: Entry): boolean => compareKeys([key], [previous.key], FIRST_COLUMN) === 0;
      const rest = ahead.slice(at);
      return [...new Set((hasSameKey(rest[0] as Entry) ? rest.filter(hasSameKey) : rest).map(pageOf))];
    }
    return null;
  }

  /** Looks for the table in which the rowid leads to the last table leaf. */
  #findRoot(rowid: bigint, lookUp: LookUp): boolean {
    const fits = (root: number): boolean => root > 1 && descend(root, rowid, lookUp) === this.#tableLeaf;
    if (fits(this.#root)) return true;
    if (this.#hasSearchedSchema) return false;
    this.#hasSearchedSchema = true;
    this.#root = rootsOf(lookUp).find(fits) ?? 0;
    return this.#root !== 0;
  }
}

/** Returns the leaf that holds the rowid, or the first page on the way to it that is not cached. */
function descend(root: number, rowid: bigint, lookUp: LookUp): number {
  let page = root;
  for (let depth = 0; depth < MAX_DEPTH; depth += 1) {
    const data = lookUp(page);
    const child = data === null ? null : childHolding(page, data, rowid);
    if (child === null) break;
    page = child;
  }
  return page;
}

/** Returns the roots of the tables and indexes, as far as sqlite_schema is cached. */
function rootsOf(lookUp: LookUp): readonly number[] {
  const roots: number[] = [];
  const pages = [1];
  for (let i = 0; i < Math.min(pages.length, MAX_SCHEMA_PAGES); i += 1) {
    const page = pages[i] as number;
    const data = lookUp(page);
    if (data !== null) pages.push(...childrenOf(page, data));
    for (const { local } of rowsOf(page, lookUp)) {
      const root = valuesOf(local, ROOT_COLUMN + 1).at(-1);
      if (root?.kind === 'integer') roots.push(Number(root.value));
    }
  }
  return roots;
}

function rowsOf(page: number, lookUp: LookUp): readonly Cell[] {
  const data = lookUp(page);
  const node = data === null ? null : BtreePage.parse(page, data);
  return (node?.hasRowids ? node.contents()?.cells : null) ?? [];
}

/** An entry ends with its rowid. An entry that continues in an overflow page is left out. */
function entriesOf(page: number, lookUp: LookUp): readonly Entry[] {
  // The keys refer to the page's bytes, which the next look-up may overwrite.
  const data = lookUp(page)?.slice();
  const node = data === undefined ? null : BtreePage.parse(page, data);
  const payloads = (node?.hasRowids === false ? node.contents()?.cells : null) ?? [];
  return payloads.flatMap(({ local }) => {
    const values = valuesOf(local, columnsOf(local));
    const [key, rowid] = [values[0], values.at(-1)];
    return key !== undefined && rowid?.kind === 'integer' ? [{ key, rowid: rowid.value }] : [];
  });
}

/** Counts the varints in a record's header, after the one that gives the header's size. */
function columnsOf(record: Uint8Array): number {
  return record.subarray(1, record[0]).filter((byte) => byte < 0x80).length;
}

function valuesOf(record: Uint8Array, count: number): readonly RawValue[] {
  return tryOr(() => decodeRecord(record, count), []);
}
