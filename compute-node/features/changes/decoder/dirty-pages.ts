/**
 * Finds the *dirty* pages of a step: those below which something may have changed. SQLite updates pages in
 * place, so an unchanged page proves nothing about its children.
 *
 * No change is missed. Take an unchanged page that is in a table's tree before and after the step, and the
 * first changed page on some way down from it. The pages in between are unchanged, so that page is in the same
 * place in both states, and the later state is enough to find the way:
 * 1. If it is a b-tree page, it is located, and the pages above it become dirty.
 * 2. If it is an overflow page, its cell may be unchanged. It is then free in neither state, and is traced to
 *    its cell. That cell's chain counts as rewritten, and its page and those above become dirty.
 */
import type { Tree } from '../../diff/trees.ts';
import { BtreePage } from '../../../engine/database-file/btree-page.ts';
import {
  FreePageRemover,
  hasPointerMaps,
  isPointerMap,
  mayBeOverflow,
} from '../../../engine/database-file/page-roles.ts';
import { overflowPages, readNode } from './cells.ts';
import { PageLocator } from './page-locator.ts';
import { FETCH_PAGES, pageCount, type StatePages, type StepPages } from './pages.ts';

export interface DirtyPages {
  readonly pages: ReadonlySet<number>;
  /** The trees that contain a dirty page. */
  readonly trees: ReadonlySet<Tree>;
  /** The first pages of overflow chains that contain a changed page. */
  readonly rewrittenChains: ReadonlySet<number>;
}

interface Marks {
  readonly pages: Set<number>;
  readonly trees: Set<Tree>;
  readonly rewrittenChains: Set<number>;
}

/** The most overflow pages whose owner is remembered. */
const MAX_OWNERS = 131_072;
/** The pages of a larger step, with their parents, might leave the cache before they are used. */
const MAX_PREFETCHED_PAGES = 512;

/** Serves all steps that end in a state with the same schema. */
export class DirtyPageFinder {
  /** The streamed trees come first. */
  readonly #trees: readonly Tree[];
  readonly #streamed: PageLocator;
  readonly #others: PageLocator;
  /** It is asked first, because finding a page in none of the streamed trees reads the root of each. */
  readonly #schema = new PageLocator([{ kind: 'rowid', rootPage: 1 }]);
  /** For an overflow page, the b-tree page that last held its cell. It is verified on every use. */
  readonly #owners = new Map<number, number>();

  constructor(allTrees: readonly Tree[], streamedTrees: readonly Tree[]) {
    const streamed = new Set(streamedTrees);
    const others = allTrees.filter((tree) => !streamed.has(tree));
    this.#trees = [...streamedTrees, ...others];
    this.#streamed = new PageLocator(streamedTrees);
    this.#others = new PageLocator(others);
  }

  /** In a jump, the changed pages are not cached yet. */
  find(step: StepPages, isJump: boolean): DirtyPages {
    const { before, after, changed } = step;
    const marks: Marks = { pages: new Set(changed), trees: new Set(), rewrittenChains: new Set() };
    for (const page of changed) {
      this.#streamed.noteChanged(page);
      this.#others.noteChanged(page);
      this.#schema.noteChanged(page);
    }
    // A page beyond the end of either state cannot be in the same place in both.
    const lastPage = Math.min(pageCount(before), pageCount(after));
    const hasMaps = hasPointerMaps(after.read(1));
    const common = [...changed].filter((page) => page <= lastPage);
    if (isJump && common.length <= MAX_PREFETCHED_PAGES) this.#prefetch(step, common);
    const btreePages: number[] = [];
    const unexplained = new Set<number>();
    for (const page of inBatches(after, common)) {
      if (hasMaps && isPointerMap(page)) continue;
      const data = after.read(page);
      if (mayBeOverflow(page, data, lastPage)) unexplained.add(page);
      const node = BtreePage.parse(page, data);
      if (node === null) continue;
      btreePages.push(page);
      if (this.#isOfSchema(step, node) || this.#markPath(after, node, marks)) unexplained.delete(page);
    }
    if (unexplained.size > 0) this.#traceOverflow(step, btreePages, unexplained, marks);
    return marks;
  }

  /** In a large table, each changed leaf would otherwise cost two requests: its parent and its old version. */
  #prefetch({ before, after }: StepPages, pages: readonly number[]): void {
    before.prefetch(pages);
    after.prefetch(pages);
    const nodes = pages.flatMap((page) => BtreePage.parse(page, after.read(page)) ?? []);
    this.#streamed.prefetchPaths(
      after,
      nodes.filter(({ isLeaf }) => isLeaf),
    );
  }

  /** A change of the schema also changes page 1. */
  #isOfSchema({ after, changed }: StepPages, node: BtreePage): boolean {
    return changed.has(1) && this.#schema.locate(after, node) !== null;
  }

  /** Returns false if the page is in no streamed table. */
  #markPath(after: StatePages, node: BtreePage, marks: Marks): boolean {
    const location = this.#streamed.locate(after, node);
    if (location === null) return false;
    marks.trees.add(location.tree);
    for (const page of location.path) marks.pages.add(page);
    return true;
  }

  /** Tries the cheap explanations first. The last resort is a scan, which also fills `#owners`. */
  #traceOverflow(
    step: StepPages,
    btreePages: readonly number[],
    unexplained: Set<number>,
    marks: Marks,
  ): void {
    const { before, after } = step;
    const followCellsOf = (pages: readonly number[]): void => {
      for (const page of inBatches(after, pages)) {
        if (unexplained.size === 0) return;
        const node = BtreePage.parse(page, after.read(page));
        if (node === null || !node.hasPayloads) continue;
        if (this.#streamed.locate(after, node) !== null || this.#others.locate(after, node) !== null)
          this.#followChains(step, node, unexplained, marks);
      }
    };
    removeFreePages(after, unexplained);
    removeFreePages(before, unexplained);
    const lastPage = pageCount(after);
    followCellsOf(
      [...new Set([...unexplained].flatMap((page) => this.#owners.get(page) ?? []))].filter(
        (page) => page <= lastPage,
      ),
    );
    followCellsOf(btreePages);
    if (unexplained.size === 0) return;
    // Pages that were added to the database may hold the cells.
    followCellsOf([...step.changed].filter((page) => page > pageCount(before) && page <= lastPage));
    for (const { rootPage } of this.#trees) {
      const levels = [[rootPage]];
      for (let level = levels.pop(); level !== undefined; level = levels.pop()) {
        for (const page of inBatches(after, level)) {
          if (unexplained.size === 0) return;
          const node = readNode(after, page);
          if (node.hasPayloads) this.#followChains(step, node, unexplained, marks);
          if (!node.isLeaf)
            levels.push(Array.from({ length: node.cellCount + 1 }, (_, index) => node.child(index)));
        }
      }
    }
  }

  /** Follows the overflow chains of a page that is known to be in a tree. */
  #followChains(
    { after, changed }: StepPages,
    node: BtreePage,
    unexplained: Set<number>,
    marks: Marks,
  ): void {
    let hasRewrittenChain = false;
    for (let index = 0; index < node.cellCount && unexplained.size > 0; index += 1) {
      const cell = node.cell(index);
      if (cell.overflowPage === 0) continue;
      for (const [page] of overflowPages(after, cell)) {
        if (this.#owners.size >= MAX_OWNERS) this.#owners.clear();
        this.#owners.set(page, node.page);
        if (!changed.has(page)) continue;
        unexplained.delete(page);
        marks.rewrittenChains.add(cell.overflowPage);
        hasRewrittenChain = true;
      }
    }
    if (hasRewrittenChain) this.#markPath(after, node, marks);
  }
}

function* inBatches(state: StatePages, pages: readonly number[]): Generator<number> {
  for (let at = 0; at < pages.length; at += FETCH_PAGES) {
    const batch = pages.slice(at, at + FETCH_PAGES);
    state.prefetch(batch);
    yield* batch;
  }
}

function removeFreePages(state: StatePages, pages: Set<number>): void {
  const remover = new FreePageRemover(state.read(1), pages);
  while (remover.nextTrunk !== null) remover.visit(state.read(remover.nextTrunk));
}
