/**
 * Reads one side's b-trees and determines which pages belong to them. A page belongs to a tree if a search
 * from the root for one of the page's own keys passes through it. A page's content alone proves nothing,
 * because freed pages keep their bytes.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import {
  BtreePage,
  OVERFLOW_CONTENT_BYTES,
  type OverflowChain,
  type Payload,
  type PageContents,
} from '../../engine/database-file/btree-page.ts';
import { u32 } from '../../engine/database-file/sqlite-header.ts';
import type { PagePair, SideIndex } from './pages.ts';
import {
  type KeyColumn,
  type RawValue,
  compareKeys,
  decodeRecord,
  prefixBytes,
} from '../../engine/database-file/record.ts';

export type Tree =
  | { readonly kind: 'rowid'; readonly rootPage: number }
  | { readonly kind: 'key'; readonly rootPage: number; readonly columns: readonly KeyColumn[] };

/** A rowid, or the columns of a key. */
export type TreeKey = bigint | readonly RawValue[];

export interface TreeEntry extends Payload {
  readonly key: TreeKey;
}

export interface Node {
  readonly children: readonly number[];
  /** The rows of a leaf, or the entries of an index page, including an interior one. */
  readonly entries: readonly TreeEntry[];
  readonly childOf: (key: TreeKey) => number | null;
}

const NO_PAGE = new Uint8Array(4);
/** SQLite's maximum b-tree depth. */
const MAX_DEPTH = 20;

export class TreeReader {
  readonly #pages: PagePair;
  readonly #side: SideIndex;

  constructor(pages: PagePair, side: SideIndex) {
    this.#pages = pages;
    this.#side = side;
  }

  /** Parses the page as a node of `tree`. Returns null if it cannot be one. */
  async parse(tree: Tree, page: number, data: Uint8Array): Promise<Node | null> {
    const node = BtreePage.parse(page, data);
    if (node === null || node.hasRowids !== (tree.kind === 'rowid')) return null;
    const parsed = node.contents();
    if (parsed === null) return null;
    if (tree.kind === 'rowid') return nodeOfTable(node, parsed);
    const entries: TreeEntry[] = [];
    try {
      for (const payload of parsed.cells) {
        const key = await this.#keyOf(payload, tree.columns.length);
        entries.push({ ...payload, key });
      }
    } catch (error) {
      if (error instanceof TidemarkError && error.code === 'CORRUPT') return null;
      throw error;
    }
    const childOf = (key: TreeKey): number | null => {
      for (const [index, entry] of entries.entries()) {
        const compared = compareKeys(
          key as readonly RawValue[],
          entry.key as readonly RawValue[],
          tree.columns,
        );
        // The entry is on this page, not below it.
        if (compared === 0) return null;
        if (compared < 0) return parsed.children[index] ?? null;
      }
      return parsed.children[entries.length] ?? null;
    };
    return { children: parsed.children, entries, childOf };
  }

  /** Returns any key in the page's subtree, or null if there is none. */
  async someKey(tree: Tree, page: number, data: Uint8Array): Promise<TreeKey | null> {
    let at = page;
    let bytes = data;
    for (let depth = 0; depth < MAX_DEPTH; depth += 1) {
      const node = await this.parse(tree, at, bytes);
      if (node === null) return null;
      const [first] = node.entries;
      if (first !== undefined) return first.key;
      const separators = BtreePage.parse(at, bytes);
      if (separators?.hasPayloads === false && separators.cellCount > 0) return separators.rowid(0);
      const [child] = node.children;
      if (child === undefined) return null;
      at = child;
      bytes = await this.#pages.readOne(this.#side, child);
    }
    return null;
  }

  /**
   * Returns the indexes of the questions whose `page` is on the path from the root of `tree` to `key`. All
   * searches descend together, one level at a time.
   */
  async findOnPaths(
    searches: readonly { readonly tree: Tree; readonly page: number; readonly key: TreeKey }[],
  ): Promise<ReadonlySet<number>> {
    const found = new Set<number>();
    let open = searches.map(({ tree }, index) => ({ index, at: tree.rootPage }));
    for (let depth = 0; open.length > 0 && depth < MAX_DEPTH; depth += 1) {
      for (const { index, at } of open) if (at === searches[index]?.page) found.add(index);
      open = open.filter(({ index }) => !found.has(index));
      const data = await this.#pages.read(
        this.#side,
        open.map(({ at }) => at),
      );
      const nodes = new Map<string, Node | null>();
      const next: typeof open = [];
      for (const { index, at } of open) {
        const search = searches[index];
        const bytes = data.get(at);
        if (search === undefined || bytes === undefined) continue;
        const name = `${search.tree.rootPage}/${at}`;
        let node = nodes.get(name);
        if (node === undefined) {
          node = await this.parse(search.tree, at, bytes);
          nodes.set(name, node);
        }
        const child = node?.childOf(search.key) ?? null;
        if (child !== null) next.push({ index, at: child });
      }
      open = next;
    }
    return found;
  }

  /** Returns the pages of each chain in order. All chains are followed together, one page at a time. */
  async pagesOf(chains: readonly OverflowChain[]): Promise<readonly (readonly number[])[]> {
    const found = chains.map((): number[] => []);
    let open = chains.map(({ firstPage }, index) => ({ index, at: firstPage }));
    for (;;) {
      open = open.filter(
        ({ index, at }) => at > 1 && (found[index]?.length ?? 0) < (chains[index]?.pages ?? 0),
      );
      if (open.length === 0) return found;
      for (const { index, at } of open) found[index]?.push(at);
      const unfinished = open.filter(
        ({ index }) => (found[index]?.length ?? 0) < (chains[index]?.pages ?? 0),
      );
      const data = await this.#pages.read(
        this.#side,
        unfinished.map(({ at }) => at),
      );
      open = unfinished.map(({ index, at }) => ({ index, at: u32(data.get(at) ?? NO_PAGE, 0) }));
    }
  }

  async #keyOf(payload: Payload, columns: number): Promise<readonly RawValue[]> {
    let record = payload.local;
    let page = payload.overflowPage;
    while (prefixBytes(record, columns) > record.length && page > 1 && record.length < payload.sizeBytes) {
      const data = await this.#pages.readOne(this.#side, page);
      const rest = Math.min(OVERFLOW_CONTENT_BYTES, payload.sizeBytes - record.length);
      const longer = new Uint8Array(record.length + rest);
      longer.set(record);
      longer.set(data.subarray(4, 4 + rest), record.length);
      record = longer;
      page = u32(data, 0);
    }
    return decodeRecord(record, columns);
  }
}

function nodeOfTable(node: BtreePage, { children, cells }: PageContents): Node {
  return {
    children,
    entries: cells.map((cell) => ({ ...cell, key: cell.rowid as bigint })),
    childOf: (key) => (node.isLeaf ? null : node.childHolding(key as bigint)),
  };
}
