/**
 * The table in shared memory that holds a page cache's versions (shared-pages.ts). The caller holds the lock of the part
 * that it works on, except to read or change the table's size.
 *
 * Pages are partitioned into parts by a hash of their numbers. Each part has its own lock, hash table and
 * CLOCK eviction, in which pages read twice survive a scan and prefetched pages stay until the scan reaches them.
 *
 * Slots are numbered in rows, with one slot for each part. The cache grows and shrinks by its last rows, whose
 * frames are in the last chunks (page-frames.ts). Consecutive pages have neighbouring buckets, so a small
 * database touches little of the index, however large the limit is. A small cache's table has only one part, so that its
 * frames are used in order.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type FileIndex, MAX_PARTS } from './file-index.ts';
import type { PageFrames } from './page-frames.ts';
import { PartLocks } from './part-locks.ts';

const MAX_PART_BITS = Math.log2(MAX_PARTS) | 0;
/** Parts with fewer slots than this fill unevenly. */
const MIN_PART_SLOTS = 64;
const MIN_BUCKET_BITS = 6;
/** Spreads evenly spaced pages over all parts (Knuth's multiplicative hash). */
const HASH_FACTOR = 0x9e37_79b1;

/** The indexes of each part's 32-bit control cells. */
const HAND = 0;
/** The most recently freed slot, plus one. The rest of the free list follows through `next`. */
const FREE = 1;
/** The number of rows in which the part has used its slot. */
const USED = 2;
const PART_CELLS = 3;

/** The number of versions that have data. This cell and the following ones belong to the whole cache. */
const HELD = 0;
/** The number of rows that a part may use. */
const ROWS = 1;
/** The newest update of the chunks. */
const GENERATION = 2;
/** The most rows that the first part has ever used. */
const TOUCHED = 3;
/** 1 once the versions have moved to a larger table. */
const IS_REPLACED = 4;
const CACHE_CELLS = 5;

/** The page survives the clock hand's next pass, because it was read again or prefetched. */
export const REFERENCED = 1;
/** The page was prefetched and has not been read yet. */
export const AHEAD = 2;
/** The page was never written. It reads as zeros, and its frame is unused. */
export const EMPTY = 4;
/** The slot is in the free list. */
export const VACANT = 8;
/** Only a scan has read the page. */
export const SCANNED = 16;

export const NONE = -1;

interface Geometry {
  readonly partBits: number;
  readonly bucketBits: number;
  readonly partSlots: number;
}

export interface TableBuffers {
  readonly slots: number;
  readonly index: SharedArrayBuffer;
  readonly isSmall?: boolean;
}

export class PageSlots {
  readonly locks: PartLocks;
  readonly partMask: number;
  /** For each part, the LSN at which it was last cleared. */
  readonly cleared: Float64Array;
  /** For each bucket, the newest LSN that the volume's writer assigned to one of its pages. */
  readonly written: Float64Array;
  // The following arrays are indexed by slot.
  readonly lsn: Float64Array;
  readonly through: Float64Array;
  readonly page: Int32Array;
  readonly flags: Int32Array;
  /** The next slot in the bucket or in the free list, plus one. */
  readonly #next: Int32Array;
  /** Each bucket's first slot, plus one. The versions of a page are chained newest first. */
  readonly #heads: Int32Array;
  /** The control cells of each part. */
  readonly #cells: Int32Array;
  readonly #cacheCells: Int32Array;
  readonly #slotCount: number;
  readonly #partBits: number;
  readonly #bucketMask: number;
  readonly #frames: PageFrames;
  readonly #fileIndex: FileIndex | null;
  readonly #onEvict: ((slot: number) => void) | null;

  /** `onEvict` is called while the slot still has its version. */
  constructor(
    { slots, index, isSmall = false }: TableBuffers,
    frames: PageFrames,
    fileIndex: FileIndex | null,
    onEvict: ((slot: number) => void) | null,
  ) {
    const { partBits, bucketBits } = geometryOf(slots, isSmall);
    const parts = 1 << partBits;
    const buckets = parts << bucketBits;
    this.#slotCount = slots;
    this.#partBits = partBits;
    this.partMask = parts - 1;
    this.#bucketMask = buckets - 1;
    let at = 0;
    const next = <Cells>(
      Type: new (buffer: SharedArrayBuffer, at: number, length: number) => Cells,
      length: number,
      bytes: number,
    ): Cells => {
      const cells = new Type(index, at, length);
      at += length * bytes;
      return cells;
    };
    this.cleared = next(Float64Array, parts, 8);
    this.written = next(Float64Array, buckets, 8);
    this.lsn = next(Float64Array, slots, 8);
    this.through = next(Float64Array, slots, 8);
    this.#heads = next(Int32Array, buckets, 4);
    this.page = next(Int32Array, slots, 4);
    this.#next = next(Int32Array, slots, 4);
    this.flags = next(Int32Array, slots, 4);
    this.#cells = next(Int32Array, parts * PART_CELLS, 4);
    this.#cacheCells = next(Int32Array, CACHE_CELLS, 4);
    this.locks = new PartLocks(next(Int32Array, parts, 4));
    this.#frames = frames;
    this.#fileIndex = fileIndex;
    this.#onEvict = onEvict;
  }

  /** The total size of the versions that have data. */
  get bytes(): number {
    return Atomics.load(this.#cacheCells, HELD) * PAGE_SIZE_BYTES;
  }

  /** The number of versions that fit at present. */
  get capacity(): number {
    return Atomics.load(this.#cacheCells, ROWS) << this.#partBits;
  }

  /** In a small table, no frame from this one on has ever been written. */
  get touchedRows(): number {
    return this.#cacheCells[TOUCHED] as number;
  }

  get isReplaced(): boolean {
    return this.#cacheCells[IS_REPLACED] === 1;
  }

  /** Copies all that this small table knows to an empty one, which no other thread has yet. */
  moveTo(larger: PageSlots): void {
    larger.cleared.fill(Math.max(...this.cleared, ...this.written));
    for (const slot of this.heldSlots()) {
      const [page, flags] = [this.page[slot] as number, this.flags[slot] as number];
      const data = (flags & EMPTY) === 0 ? this.frameOf(slot) : null;
      larger.insert(
        larger.bucketOf(page),
        page,
        this.lsn[slot] as number,
        this.through[slot] as number,
        data,
        flags,
      );
    }
    this.#cacheCells[IS_REPLACED] = 1;
  }

  /** Makes every thread apply the updates of the chunks up to `generation` before it touches a frame. */
  publish(generation: number): void {
    Atomics.store(this.#cacheCells, GENERATION, generation);
  }

  growTo(slots: number): void {
    Atomics.store(this.#cacheCells, ROWS, Math.min(slots, this.#slotCount) >>> this.#partBits);
  }

  /**
   * Drops the versions beyond the first `slots` slots, whose frames no thread touches afterwards. Returns false, and
   * keeps the capacity, if a lock is held for too long.
   */
  shrinkTo(slots: number): boolean {
    const rows = slots >>> this.#partBits;
    const before = Atomics.exchange(this.#cacheCells, ROWS, rows);
    for (let part = 0; part <= this.partMask; part += 1) {
      if (this.locks.tryLocked(part, () => this.dropRowsFrom(rows, part))) continue;
      Atomics.store(this.#cacheCells, ROWS, before);
      return false;
    }
    return true;
  }

  /** Returns true if the slot has held a version since its part was last emptied. */
  isUsed(slot: number): boolean {
    return slot >>> this.#partBits < (this.#cells[(slot & this.partMask) * PART_CELLS + USED] as number);
  }

  /** Returns the slots of a small table that have a version. */
  heldSlots(): number[] {
    const held: number[] = [];
    for (let slot = 0; this.isUsed(slot); slot += 1) if (this.flags[slot] !== VACANT) held.push(slot);
    return held;
  }

  /** Makes `isUsed` false for a part that may be half changed. */
  abandon(part: number): void {
    this.#cells[part * PART_CELLS + USED] = 0;
  }

  hasFreeSlot(part: number): boolean {
    const cells = part * PART_CELLS;
    return (
      this.#cells[cells + FREE] !== 0 ||
      (this.#cells[cells + USED] as number) < Atomics.load(this.#cacheCells, ROWS)
    );
  }

  dropRowsFrom(rows: number, part: number): void {
    const cells = part * PART_CELLS;
    const used = this.#cells[cells + USED] as number;
    if (used <= rows) return;
    for (let row = used - 1; row >= rows; row -= 1) {
      const slot = this.#slotAt(row, part);
      if (this.flags[slot] !== VACANT) this.remove(this.bucketOf(this.page[slot] as number), slot);
    }
    this.#cells[cells + FREE] = 0;
    for (let row = 0; row < rows; row += 1) {
      if (this.flags[this.#slotAt(row, part)] === VACANT) this.#vacate(this.#slotAt(row, part));
    }
    this.#cells[cells + USED] = rows;
    this.#cells[cells + HAND] = 0;
  }

  #slotAt(row: number, part: number): number {
    return (row << this.#partBits) | part;
  }

  /**
   * The bucket's lowest bits are its part. Each run of pages starts at another part. Pages that share a slot of the file
   * share a part, so that one lock guards the slot.
   */
  bucketOf(page: number): number {
    const place = this.#fileIndex === null ? page : this.#fileIndex.slotOf(page);
    const shift = Math.imul(place >>> this.#partBits, HASH_FACTOR) >>> (32 - MAX_PART_BITS);
    return (page & this.#bucketMask & ~this.partMask) | ((page + shift) & this.partMask);
  }

  frameOf(slot: number): Uint8Array {
    return this.#frames.of(slot, Atomics.load(this.#cacheCells, GENERATION));
  }

  copyFrame(slot: number, into: Uint8Array): void {
    this.#frames.copy(slot, Atomics.load(this.#cacheCells, GENERATION), into);
  }

  newestOf(bucket: number, page: number): number {
    return this.#firstOf(page, this.#heads[bucket] as number);
  }

  olderThan(slot: number): number {
    return this.#firstOf(this.page[slot] as number, this.#next[slot] as number);
  }

  /** Returns the page's first slot in the chain that `link` leads to, or NONE. A link is a slot plus one. */
  #firstOf(page: number, link: number): number {
    let slot = link - 1;
    while (slot !== NONE && this.page[slot] !== page) slot = (this.#next[slot] as number) - 1;
    return slot;
  }

  /** Returns the slot of the version that is valid at `at`, or NONE. */
  find(bucket: number, page: number, at: number): number {
    let slot = this.newestOf(bucket, page);
    while (slot !== NONE && (this.lsn[slot] as number) > at) slot = this.olderThan(slot);
    return slot !== NONE && at <= (this.through[slot] as number) ? slot : NONE;
  }

  insert(
    bucket: number,
    page: number,
    lsn: number,
    through: number,
    data: Uint8Array | null,
    flags: number,
  ): void {
    const slot = this.#takeSlot(bucket);
    this.lsn[slot] = lsn;
    this.through[slot] = through;
    this.page[slot] = page;
    this.flags[slot] = data === null ? flags | EMPTY : flags;
    if (data !== null) {
      // A typed array's `set` would copy into shared memory word by word.
      Buffer.prototype.copy.call(data, this.frameOf(slot));
      Atomics.add(this.#cacheCells, HELD, 1);
    }
    let before = NONE;
    let other = this.newestOf(bucket, page);
    while (other !== NONE && (this.lsn[other] as number) > lsn) {
      before = other;
      other = this.olderThan(other);
    }
    if (before === NONE) {
      this.#next[slot] = this.#heads[bucket] as number;
      this.#heads[bucket] = slot + 1;
    } else {
      this.#next[slot] = this.#next[before] as number;
      this.#next[before] = slot + 1;
    }
  }

  #takeSlot(bucket: number): number {
    const part = bucket & this.partMask;
    const cells = part * PART_CELLS;
    const free = this.#cells[cells + FREE] as number;
    if (free !== 0) {
      this.#cells[cells + FREE] = this.#next[free - 1] as number;
      return free - 1;
    }
    const used = this.#cells[cells + USED] as number;
    if (used < Atomics.load(this.#cacheCells, ROWS)) {
      this.#cells[cells + USED] = used + 1;
      if (part === 0 && used === this.touchedRows) this.#cacheCells[TOUCHED] = used + 1;
      return this.#slotAt(used, part);
    }
    this.#evict(part);
    return this.#takeSlot(bucket);
  }

  #evict(part: number): void {
    const cells = part * PART_CELLS;
    for (;;) {
      const hand = this.#cells[cells + HAND] as number;
      const slot = this.#slotAt(hand, part);
      // Advance first, so that the new page in this slot is not the next one evicted.
      this.#cells[cells + HAND] = hand + 1 === this.#cells[cells + USED] ? 0 : hand + 1;
      const flags = this.flags[slot] as number;
      if ((flags & REFERENCED) === 0) {
        this.#onEvict?.(slot);
        this.remove(this.bucketOf(this.page[slot] as number), slot);
        return;
      }
      this.flags[slot] = flags & ~REFERENCED;
    }
  }

  remove(bucket: number, slot: number): void {
    const first = (this.#heads[bucket] as number) - 1;
    if (first === slot) {
      this.#heads[bucket] = this.#next[slot] as number;
    } else {
      let before = first;
      while ((this.#next[before] as number) - 1 !== slot) before = (this.#next[before] as number) - 1;
      this.#next[before] = this.#next[slot] as number;
    }
    if (((this.flags[slot] as number) & EMPTY) === 0) Atomics.sub(this.#cacheCells, HELD, 1);
    this.#vacate(slot);
  }

  #vacate(slot: number): void {
    const free = (slot & this.partMask) * PART_CELLS + FREE;
    this.flags[slot] = VACANT;
    this.#next[slot] = this.#cells[free] as number;
    this.#cells[free] = slot + 1;
  }
}

/** Returns the number of slots of a table that can grow to `limitBytes`, and the size of its index. */
export function sizesFor(
  limitBytes: number,
  isSmall = false,
): { readonly slots: number; readonly indexBytes: number } {
  const { partBits, bucketBits, partSlots } = geometryOf(Math.floor(limitBytes / PAGE_SIZE_BYTES), isSmall);
  const parts = 1 << partBits;
  const slots = parts * partSlots;
  const indexBytes =
    (parts << bucketBits) * 12 + slots * 28 + parts * (12 + PART_CELLS * 4) + CACHE_CELLS * 4;
  return { slots, indexBytes };
}

function geometryOf(slots: number, isSmall: boolean): Geometry {
  const partBits = Math.min(
    isSmall ? 0 : MAX_PART_BITS,
    Math.floor(Math.log2(Math.max(1, slots / MIN_PART_SLOTS))),
  );
  const partSlots = Math.max(1, slots >>> partBits);
  return {
    partBits,
    partSlots,
    bucketBits: Math.max(MIN_BUCKET_BITS, Math.ceil(Math.log2(partSlots))),
  };
}
