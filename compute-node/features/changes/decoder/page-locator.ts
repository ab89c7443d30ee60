/**
 * Finds the b-tree that a page belongs to, and the path to it. A page belongs to a tree if a search from the
 * root for one of the page's own keys passes through it. Its content alone proves nothing, because freed pages
 * keep their bytes.
 */
import { countLeadingIndexes } from '../../../../src/base/bisect.ts';
import { tryOr } from '../../../../src/base/errors.ts';
import type { Tree, TreeKey } from '../../diff/trees.ts';
import { type BtreePage, type Cell, damaged } from '../../../engine/database-file/btree-page.ts';
import { readNode } from './cells.ts';
import { FETCH_PAGES, type StatePages } from './pages.ts';
import { compareTreeKeys, treeKeyOf } from './records.ts';
import { MAX_DEPTH } from './tree-cursor.ts';

export interface PageLocation {
  readonly tree: Tree;
  /** The pages from the root down to the page itself. */
  readonly path: readonly number[];
}

/** The most pages whose tree is remembered. */
const MAX_HINTS = 65_536;

export class PageLocator {
  readonly #trees: readonly Tree[];
  readonly #byRoot: ReadonlyMap<number, Tree>;
  /** The tree in which each page was last found. It is only tried first, never trusted. */
  readonly #hints = new Map<number, Tree>();
  /** The number of levels below each root. Knowing it saves reading a leaf of every wrong tree. */
  readonly #heights = new Map<number, number>();
  #lastFound: Tree | undefined;

  constructor(trees: readonly Tree[]) {
    this.#trees = trees;
    this.#byRoot = new Map(trees.map((tree) => [tree.rootPage, tree]));
  }

  /** Must be called for every changed page. A tree's height changes only together with its root. */
  noteChanged(page: number): void {
    this.#heights.delete(page);
  }

  /** Returns null if the page is in none of this locator's trees. */
  locate(pages: StatePages, node: BtreePage): PageLocation | null {
    const root = this.#byRoot.get(node.page);
    if (root !== undefined) return { tree: root, path: [node.page] };
    // Only a root can be empty.
    if (node.cellCount === 0) return null;
    const likely = this.#hints.get(node.page) ?? this.#lastFound;
    let found = likely === undefined ? null : this.#search(pages, likely, node);
    for (const [at, tree] of this.#trees.entries()) {
      if (found !== null) break;
      if (this.#needsRoot(tree, node) && !pages.has(tree.rootPage)) {
        const next = this.#trees.slice(at, at + FETCH_PAGES).filter((one) => this.#needsRoot(one, node));
        pages.prefetch(next.map(({ rootPage }) => rootPage));
      }
      if (tree !== likely) found = this.#search(pages, tree, node);
    }
    if (found === null) return null;
    if (this.#hints.size >= MAX_HINTS) this.#hints.clear();
    this.#hints.set(node.page, found.tree);
    this.#lastFound = found.tree;
    return found;
  }

  /**
   * Fetches the interior pages above the leaves with one request per level, guessing the table of each leaf.
   * `locate` would fetch them one at a time.
   */
  prefetchPaths(pages: StatePages, leaves: readonly BtreePage[]): void {
    let searches = leaves.flatMap((leaf) => {
      const tree = this.#hints.get(leaf.page) ?? this.#lastFound;
      if (tree?.kind !== 'rowid' || !leaf.hasRowids || leaf.cellCount === 0) return [];
      const key = firstKeyOf(pages, tree, leaf);
      return key === null ? [] : [{ tree, key, page: tree.rootPage }];
    });
    for (let depth = 1; searches.length > 0; depth += 1) {
      searches = searches.filter(({ tree }) => depth < this.#heightOf(pages, tree.rootPage));
      for (const one of searches) one.page = childFor(pages, one.tree, readNode(pages, one.page), one.key);
      pages.prefetch([...new Set(searches.map(({ page }) => page))]);
    }
  }

  #needsRoot(tree: Tree, target: BtreePage): boolean {
    return (tree.kind === 'rowid') === target.hasRowids && !this.#heights.has(tree.rootPage);
  }

  #search(pages: StatePages, tree: Tree, target: BtreePage): PageLocation | null {
    if ((tree.kind === 'rowid') !== target.hasRowids) return null;
    const height = this.#heightOf(pages, tree.rootPage);
    const key = height === 0 ? null : firstKeyOf(pages, tree, target);
    if (key === null) return null;
    const path = [tree.rootPage];
    for (let page = tree.rootPage; path.length <= height;) {
      page = childFor(pages, tree, readNode(pages, page), key);
      path.push(page);
      if (page === target.page) return { tree, path };
    }
    return null;
  }

  #heightOf(pages: StatePages, rootPage: number): number {
    let height = this.#heights.get(rootPage);
    if (height !== undefined) return height;
    height = 0;
    for (let node = readNode(pages, rootPage); !node.isLeaf; node = readNode(pages, node.child(0))) {
      height += 1;
      if (height > MAX_DEPTH) throw damaged(node.page);
    }
    this.#heights.set(rootPage, height);
    return height;
  }
}

/** Returns null if the page's first cell cannot be a cell of this tree. */
function firstKeyOf(pages: StatePages, tree: Tree, node: BtreePage): TreeKey | null {
  return tryOr(() => keyAt(pages, tree, node, 0), null, 'CORRUPT');
}

function keyAt(pages: StatePages, tree: Tree, node: BtreePage, index: number): TreeKey {
  return node.hasRowids ? node.rowid(index) : treeKeyOf(pages, tree, node.cell(index));
}

/** Returns the cell that has the key in the tree's order, or null. */
export function findCell(pages: StatePages, tree: Tree, key: TreeKey): Cell | null {
  let node = readNode(pages, tree.rootPage);
  for (let depth = 0; depth <= MAX_DEPTH; depth += 1) {
    const index = indexFor(pages, tree, node, key);
    const isHere = node.hasPayloads && index < node.cellCount;
    if (isHere && compareTreeKeys(tree, keyAt(pages, tree, node, index), key) === 0) return node.cell(index);
    if (node.isLeaf) return null;
    node = readNode(pages, node.child(index));
  }
  throw damaged(node.page);
}

function childFor(pages: StatePages, tree: Tree, node: BtreePage, key: TreeKey): number {
  return node.child(indexFor(pages, tree, node, key));
}

/** Returns the index of the first cell whose key is not below `key`. */
function indexFor(pages: StatePages, tree: Tree, node: BtreePage, key: TreeKey): number {
  const isBelow = (cell: number): boolean => compareTreeKeys(tree, keyAt(pages, tree, node, cell), key) < 0;
  return countLeadingIndexes(node.cellCount, isBelow);
}
