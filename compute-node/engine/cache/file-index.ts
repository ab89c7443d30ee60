/**
 * The index of a volume's cache file, in memory that all its threads share. Page P can only be in slot P mod `slots`,
 * so there is no hash table, free list or eviction order. The file is sparse, and so is the index.
 *
 * Invariants
 * 1. The index has no lock of its own. A method that takes a part or a page is called under the lock of the page's part
 *    (shared-pages.ts), and all pages of a slot belong to one part.
 * 2. A slot has at most one write in progress, and each write gives it a new stamp.
 * 3. The checksums are here and not in the file, so a lost or misplaced write is detected like any other damage.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { mappedBuffer } from './page-frames.ts';

/** The most parts that a cache has. The number of slots is a multiple of it. */
export const MAX_PARTS = 64;
export const ENTRY_BYTES = 32;
/** The system commits the index's memory in pieces of this many entries. */
const ENTRIES_PER_PIECE = PAGE_SIZE_BYTES / ENTRY_BYTES;
export const FILE_KEY_BYTES = 64;

/** The 64-bit fields of an entry. The stamp is negative during a write. */
const STAMP = 0;
const LSN = 1;
const THROUGH = 2;
/** Its 32-bit fields. */
const PAGE = 6;
const CHECKSUM = 7;

/** Each part has these stamps: its newest, its newest at the last `clear`, and its newest at the last `empty`. */
const NEWEST = 0;
const CLEARED = 1;
const EMPTIED = 2;
const PART_STAMPS = 3;

const CELL = {
  /** The main thread sets this to 1 while slots may be claimed. */
  isWritable: 0,
  isEncrypted: 1,
  /** The main thread raises this when it has replaced the file. */
  generation: 2,
  /** The slots that take disk space. */
  used: 3,
  /** The entries that may take memory. No later one is in use. */
  indexed: 4,
  // The main thread takes these counts, and so resets them.
  hits: 5,
  refusals: 6,
  errors: 7,
} as const;
export type FileCell = keyof typeof CELL;
const CELLS = Object.keys(CELL).length;

/** The cells of the budget that all open files of a compute node share, in slots. */
export const BUDGET = { used: 0, usedLimit: 1, indexed: 2, indexedLimit: 3 } as const;
export const BUDGET_CELLS = Object.keys(BUDGET).length;

export interface FileBuffers {
  readonly path: string;
  readonly slots: number;
  readonly index: SharedArrayBuffer;
  readonly budget: Int32Array;
}

export class FileIndex {
  readonly buffers: FileBuffers;
  readonly slots: number;
  /** The main thread sets the key before the file has any content. */
  readonly key: Uint8Array;
  readonly #wide: Float64Array;
  readonly #narrow: Uint32Array;
  readonly #partStamps: Float64Array;
  readonly #cells: Int32Array;

  constructor(buffers: FileBuffers) {
    const { slots, index } = buffers;
    this.buffers = buffers;
    this.slots = slots;
    this.#wide = new Float64Array(index, 0, slots * 4);
    this.#narrow = new Uint32Array(index, 0, slots * 8);
    this.#partStamps = new Float64Array(index, slots * ENTRY_BYTES, MAX_PARTS * PART_STAMPS);
    this.key = new Uint8Array(index, slots * ENTRY_BYTES + this.#partStamps.byteLength, FILE_KEY_BYTES);
    this.#cells = new Int32Array(index, this.key.byteOffset + FILE_KEY_BYTES, CELLS);
  }

  static create(path: string, slots: number, budget: Int32Array): FileIndex {
    const bytes = slots * ENTRY_BYTES + MAX_PARTS * PART_STAMPS * 8 + FILE_KEY_BYTES + CELLS * 4;
    return new FileIndex({ path, slots, index: mappedBuffer(bytes), budget });
  }

  get(cell: FileCell): number {
    return Atomics.load(this.#cells, CELL[cell]);
  }

  /** Returns the previous value. */
  set(cell: FileCell, value: number): number {
    return Atomics.exchange(this.#cells, CELL[cell], value);
  }

  count(cell: FileCell): void {
    Atomics.add(this.#cells, CELL[cell], 1);
  }

  slotOf(page: number): number {
    return page < this.slots ? page : page % this.slots;
  }

  /** Returns the stamp of the page's version that is valid at `at`, or 0 if the file has none. */
  stampOf(part: number, page: number, at: number): number {
    const slot = this.slotOf(page);
    if (this.pageIn(slot) !== page) return 0;
    const stamp = this.stampIn(slot);
    const isInRange = this.lsnIn(slot) <= at && at <= this.throughIn(slot);
    return isInRange && stamp > this.#stampOfPart(part, CLEARED) ? stamp : 0;
  }

  stampIn(slot: number): number {
    return this.#wide[slot * 4 + STAMP] as number;
  }

  lsnIn(slot: number): number {
    return this.#wide[slot * 4 + LSN] as number;
  }

  throughIn(slot: number): number {
    return this.#wide[slot * 4 + THROUGH] as number;
  }

  pageIn(slot: number): number {
    return this.#narrow[slot * 8 + PAGE] as number;
  }

  checksumIn(slot: number): number {
    return this.#narrow[slot * 8 + CHECKSUM] as number;
  }

  takesSpace(part: number, slot: number): boolean {
    return Math.abs(this.stampIn(slot)) > this.#stampOfPart(part, EMPTIED);
  }

  /** Ends the validity of the page's version before `lsn`, even while that version is being written. */
  supersede(page: number, lsn: number): void {
    const slot = this.slotOf(page);
    if (this.pageIn(slot) === page && this.throughIn(slot) >= lsn) this.#wide[slot * 4 + THROUGH] = lsn - 1;
  }

  /** Makes the slot's version invalid at every read point. */
  drop(page: number): void {
    this.#wide[this.slotOf(page) * 4 + THROUGH] = -1;
  }

  /** Drops all versions of the part, including those that are being written. */
  clear(part: number): void {
    this.#partStamps[part * PART_STAMPS + CLEARED] = this.#stampOfPart(part, NEWEST);
  }

  /** Works like `clear`, before the file is truncated. */
  empty(part: number): void {
    this.clear(part);
    this.#partStamps[part * PART_STAMPS + EMPTIED] = this.#stampOfPart(part, NEWEST);
  }

  /**
   * Reserves the slot for the page's newest version. If it returns true, a write and `finish` must follow. A scanned
   * page displaces no other page that is current.
   */
  claim(part: number, page: number, lsn: number, isScanned: boolean): boolean {
    const slot = this.slotOf(page);
    if (this.get('isWritable') === 0 || this.stampIn(slot) < 0) return false;
    const held = this.pageIn(slot);
    if ((held === page || isScanned) && this.stampOf(part, held, Number.POSITIVE_INFINITY) !== 0)
      return false;
    if (!this.takesSpace(part, slot) && !this.#reserve(slot)) {
      this.count('refusals');
      return false;
    }
    this.#enter(part, page, lsn);
    return true;
  }

  /** Ends a write. `checksum` is null if it failed. */
  finish(page: number, checksum: number | null): void {
    const slot = this.slotOf(page);
    this.#wide[slot * 4 + STAMP] = -this.stampIn(slot);
    if (checksum === null) this.drop(page);
    else this.#narrow[slot * 8 + CHECKSUM] = checksum;
  }

  /** Enters a version that a kept file holds. `checksum` is null if the version only takes space. */
  adopt(part: number, page: number, lsn: number, checksum: number | null): void {
    this.count('used');
    this.#enter(part, page, lsn);
    this.finish(page, checksum);
  }

  /** Lets the index use its entries up to `slot`. Returns false if the indexes have spent their memory. */
  extendTo(slot: number): boolean {
    const { budget } = this.buffers;
    for (let end = this.get('indexed'); slot >= end; end = this.get('indexed')) {
      const added =
        Math.min(this.slots, (Math.floor(slot / ENTRIES_PER_PIECE) + 1) * ENTRIES_PER_PIECE) - end;
      if (!take(budget, BUDGET.indexed, BUDGET.indexedLimit, added)) return false;
      if (Atomics.compareExchange(this.#cells, CELL.indexed, end, end + added) !== end)
        Atomics.sub(budget, BUDGET.indexed, added);
    }
    return true;
  }

  #reserve(slot: number): boolean {
    if (!this.extendTo(slot) || !take(this.buffers.budget, BUDGET.used, BUDGET.usedLimit, 1)) return false;
    this.count('used');
    return true;
  }

  #enter(part: number, page: number, lsn: number): void {
    const slot = this.slotOf(page);
    const stamp = this.#stampOfPart(part, NEWEST) + 1;
    this.#partStamps[part * PART_STAMPS + NEWEST] = stamp;
    this.#wide[slot * 4 + STAMP] = -stamp;
    this.#wide[slot * 4 + LSN] = lsn;
    this.#wide[slot * 4 + THROUGH] = Number.POSITIVE_INFINITY;
    this.#narrow[slot * 8 + PAGE] = page;
  }

  #stampOfPart(part: number, which: number): number {
    return this.#partStamps[part * PART_STAMPS + which] as number;
  }
}

/** Counts first and compares then, so that two threads cannot both take the last of the budget. */
function take(budget: Int32Array, cell: number, limit: number, count: number): boolean {
  if (Atomics.add(budget, cell, count) + count <= Atomics.load(budget, limit)) return true;
  Atomics.sub(budget, cell, count);
  return false;
}
