/**
 * Counts the scratch sectors of each volume, in memory that all threads share. A `ScratchSpace` has a row while it has
 * sectors. Only its thread writes the row, and the main thread frees the rows of a thread that has ended.
 */
import { createHash } from 'node:crypto';
import { holderOf, Shares } from '../../../src/base/fair-shares.ts';

/** A space that finds no row counts for no volume. */
const MAX_ROWS = 4_096;
/** The first cell has the rows that were ever used, and the second the quota in sectors if it has been overdrawn. */
const [USED_ROWS, OVERDRAWN_QUOTA, FIRST_ROW] = [0, 1, 2];
const [THREAD, HOLDER, SECTORS, ROW_CELLS] = [0, 1, 2, 3];
const FREE = 0;

export function newShareCells(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(4 * (FIRST_ROW + MAX_ROWS * ROW_CELLS)));
}

/** Returns the holder under which the sectors of NAME or NAME@WHEN count. It is a number, so that it fits in a cell. */
export function scratchHolderOf(volume: string): string {
  return String(createHash('sha256').update(holderOf(volume)).digest().readInt32BE());
}

export class ScratchShares {
  readonly #cells: Int32Array;

  constructor(cells: Int32Array) {
    this.#cells = cells;
  }

  /** Returns a row, or null if all are taken. */
  claim(thread: number, holder: string): number | null {
    const cells = this.#cells;
    for (let index = 0; index < MAX_ROWS; index += 1) {
      const row = FIRST_ROW + index * ROW_CELLS;
      Atomics.compareExchange(cells, USED_ROWS, index, index + 1);
      if (Atomics.compareExchange(cells, row + THREAD, FREE, thread) !== FREE) continue;
      Atomics.store(cells, row + HOLDER, Number(holder));
      return row;
    }
    return null;
  }

  /** No sectors free the row. */
  set(row: number, sectors: number): void {
    Atomics.store(this.#cells, row + SECTORS, sectors);
    if (sectors === 0) Atomics.store(this.#cells, row + THREAD, FREE);
  }

  freeThread(thread: number): void {
    for (const row of this.#rows()) if (Atomics.load(this.#cells, row + THREAD) === thread) this.set(row, 0);
  }

  /** Returns true if a larger holder gives way to this one, which has already counted what it wants. */
  overdraw(holder: string, quotaSectors: number): boolean {
    if (this.#read().victimsFor(holder, 0).length === 0) return false;
    Atomics.store(this.#cells, OVERDRAWN_QUOTA, quotaSectors);
    return true;
  }

  /** Returns the largest holder while the quota is overdrawn, and otherwise null. */
  debtor(): string | null {
    const quotaSectors = Atomics.exchange(this.#cells, OVERDRAWN_QUOTA, 0);
    if (quotaSectors === 0) return null;
    const shares = this.#read();
    if (shares.total <= quotaSectors) return null;
    Atomics.store(this.#cells, OVERDRAWN_QUOTA, quotaSectors);
    return shares.largest()?.holder ?? null;
  }

  #read(): Shares<number> {
    const shares = new Shares<number>();
    for (const row of this.#rows()) {
      const sectors = Atomics.load(this.#cells, row + SECTORS);
      if (sectors > 0) shares.set(row, String(Atomics.load(this.#cells, row + HOLDER)), sectors);
    }
    return shares;
  }

  #rows(): number[] {
    return Array.from(
      { length: Atomics.load(this.#cells, USED_ROWS) },
      (_, index) => FIRST_ROW + index * ROW_CELLS,
    );
  }
}
