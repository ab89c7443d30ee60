/**
 * Walks a b-tree in key order. The cursor stands either at a cell or in front of a child page, which the
 * caller may enter or skip.
 */
import { type BtreePage, type Cell, damaged } from '../../../engine/database-file/btree-page.ts';
import { readNode } from './cells.ts';
import { FETCH_PAGES, type StatePages } from './pages.ts';

/** SQLite's maximum b-tree depth. */
export const MAX_DEPTH = 20;
/** After entering this many children in a row, the cursor expects to enter their siblings too. */
const SCAN_STREAK = 3;

interface Frame {
  readonly node: BtreePage;
  /** On a leaf, the index of a cell. On an interior page, 2n is child n, and 2n + 1 is cell n. */
  position: number;
  streak: number;
}

export class TreeCursor {
  readonly #pages: StatePages;
  readonly #isLikelyNeeded: (page: number) => boolean;
  readonly #parents: Frame[] = [];
  /** Null at the end of the tree. */
  #frame: Frame | null;

  /** `isLikelyNeeded` selects the pages to read ahead. */
  constructor(pages: StatePages, rootPage: number, isLikelyNeeded: (page: number) => boolean) {
    this.#pages = pages;
    this.#isLikelyNeeded = isLikelyNeeded;
    this.#frame = { node: readNode(pages, rootPage), position: 0, streak: 0 };
    this.#leaveFinishedPages();
  }

  get isDone(): boolean {
    return this.#frame === null;
  }

  /** The child page in front of the cursor, or 0 at a cell and at the end. */
  get child(): number {
    const frame = this.#frame;
    if (frame === null || frame.node.isLeaf || frame.position % 2 === 1) return 0;
    return frame.node.child(frame.position / 2);
  }

  /** The position in each page from the root down. `seek` returns to it. */
  get path(): readonly number[] {
    return [...this.#parents, this.#frame as Frame].map(({ position }) => position);
  }

  cell(): Cell {
    const frame = this.#frame as Frame;
    return frame.node.cell(cellIndex(frame));
  }

  isAtSameCell(other: TreeCursor): boolean {
    const own = this.#frame as Frame;
    const others = other.#frame as Frame;
    return own.node.isSameCell(cellIndex(own), others.node, cellIndex(others));
  }

  /** Moves past the cell, or past the child and everything below it. */
  next(): void {
    const frame = this.#frame as Frame;
    if (frame.position % 2 === 0) frame.streak = 0;
    step(frame);
    this.#leaveFinishedPages();
  }

  enter(): void {
    const frame = this.#frame as Frame;
    const page = this.child;
    if (this.#parents.length >= MAX_DEPTH) throw damaged(page);
    frame.streak += 1;
    if (!this.#pages.has(page)) this.#readAhead(frame);
    this.#parents.push(frame);
    this.#frame = { node: readNode(this.#pages, page), position: 0, streak: 0 };
    this.#leaveFinishedPages();
  }

  /** Moves a new cursor to `path`. Returns false if the tree has no such position. */
  seek(path: readonly number[]): boolean {
    for (const [depth, position] of path.entries()) {
      if (depth > 0 && this.child === 0) return false;
      if (depth > 0) this.enter();
      const frame = this.#frame;
      if (frame === null || position >= endOf(frame.node)) return false;
      if (!frame.node.hasPayloads && position % 2 === 1) return false;
      frame.position = position;
    }
    return true;
  }

  #readAhead({ node, position, streak }: Frame): void {
    const pages = [node.child(position / 2)];
    for (let index = position / 2 + 1; index <= node.cellCount && pages.length < FETCH_PAGES; index += 1) {
      const sibling = node.child(index);
      const isScanned = streak >= SCAN_STREAK && pages.length < 4 * streak;
      if (isScanned || this.#isLikelyNeeded(sibling)) pages.push(sibling);
    }
    this.#pages.prefetch(pages);
  }

  #leaveFinishedPages(): void {
    while (this.#frame !== null && this.#frame.position >= endOf(this.#frame.node)) {
      this.#frame = this.#parents.pop() ?? null;
      if (this.#frame !== null) step(this.#frame);
    }
  }
}

function step(frame: Frame): void {
  frame.position += frame.node.hasPayloads ? 1 : 2;
}

function endOf({ isLeaf, cellCount }: BtreePage): number {
  return isLeaf ? cellCount : 2 * cellCount + 1;
}

function cellIndex({ node, position }: Frame): number {
  return node.isLeaf ? position : position >> 1;
}

/** Yields the cells from the cursor's position on. While a cell is being consumed, the cursor stands at it. */
export function* cellsFrom(cursor: TreeCursor): Generator<Cell> {
  while (!cursor.isDone) {
    if (cursor.child !== 0) {
      cursor.enter();
    } else {
      yield cursor.cell();
      cursor.next();
    }
  }
}

export function allCells(pages: StatePages, rootPage: number): Generator<Cell> {
  return cellsFrom(new TreeCursor(pages, rootPage, () => true));
}
