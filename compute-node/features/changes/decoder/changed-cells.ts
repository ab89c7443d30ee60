/**
 * Compares a table's b-tree before and after a step. Two cursors walk the trees in key order and skip every
 * subtree that both share and that is not dirty. The cost therefore follows the size of the change, and the
 * memory does not.
 */
import type { Tree } from '../../diff/trees.ts';
import type { Cell } from '../../../engine/database-file/btree-page.ts';
import type { DirtyPages } from './dirty-pages.ts';
import type { StepPages } from './pages.ts';
import { compareTreeKeys, treeKeyOf } from './records.ts';
import { TreeCursor } from './tree-cursor.ts';

/** The cells that have one tree key before and after the step. At least one is present. */
export type CellPair = readonly [before: Cell | null, after: Cell | null];

/** Yields the cells that may differ. If `dirty` is null, it yields all. Both trees must order keys alike. */
export function* changedCells(
  { before, after }: StepPages,
  beforeTree: Tree,
  afterTree: Tree,
  dirty: DirtyPages | null,
): Generator<CellPair> {
  const isDirty = (page: number): boolean => dirty === null || dirty.pages.has(page);
  const left = new TreeCursor(before, beforeTree.rootPage, isDirty);
  const right = new TreeCursor(after, afterTree.rootPage, isDirty);
  const hasRewrittenChains = dirty !== null && dirty.rewrittenChains.size > 0;
  while (!left.isDone || !right.isDone) {
    const leftChild = left.child;
    const rightChild = right.child;
    if (leftChild !== 0 && leftChild === rightChild && !isDirty(leftChild)) {
      left.next();
      right.next();
    } else if (leftChild !== 0 || rightChild !== 0) {
      // A dirty page is entered first, because the other cursor's page may turn up below it.
      const isLeftDirty = leftChild !== 0 && isDirty(leftChild);
      const isRightDirty = rightChild !== 0 && isDirty(rightChild);
      if (leftChild !== 0 && (isLeftDirty || !isRightDirty)) left.enter();
      if (rightChild !== 0 && (isRightDirty || !isLeftDirty)) right.enter();
    } else if (dirty !== null && !left.isDone && !right.isDone && left.isAtSameCell(right)) {
      if (hasRewrittenChains && dirty.rewrittenChains.has(right.cell().overflowPage))
        yield [left.cell(), right.cell()];
      left.next();
      right.next();
    } else {
      const a = left.isDone ? null : left.cell();
      const b = right.isDone ? null : right.cell();
      const order =
        a === null
          ? 1
          : b === null
            ? -1
            : compareTreeKeys(afterTree, treeKeyOf(before, beforeTree, a), treeKeyOf(after, afterTree, b));
      yield [order <= 0 ? a : null, order >= 0 ? b : null];
      if (order <= 0) left.next();
      if (order >= 0) right.next();
    }
  }
}
