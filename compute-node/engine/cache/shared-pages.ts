/**
 * The cache of one open volume's durable pages, in memory shared by all its SQL threads. It maps a page to
 * its versions, each valid over a range of LSNs.
 *
 * A version (lsn, through, data) means that `data` is the page's content at every read point in [lsn,
 * through]. `through` is Infinity while no newer version is known.
 *
 * Invariants
 * 1. Every cached version is durable, so it may be evicted at any time and fetched again from storage.
 * 2. `through` never covers an LSN at which the page had different content. A fetched version is valid at the
 *    requested LSN. It is valid beyond that only as far as the writer thread knows it to be, or if no page of
 *    its bucket was written later. `written` records this even if the newer version was evicted.
 * 3. Storage never returns a version that differs from the cached one for the same read point. If it does,
 *    that is corruption.
 * 4. Callers never see memory that another thread may change: pages are copied in and out under a lock.
 * 5. A version moves to the cache file (file-pages.ts) and back with its range, under the lock under which
 *    `supersede` and `clear` end that range in both tiers.
 *
 * Pages are partitioned into parts by a hash of their numbers. Each part has its own lock, hash table and
 * CLOCK eviction, in which pages read twice survive a scan and prefetched pages stay until the scan reaches
 * them. A thread that dies holding a lock would block the others, so a volume's threads end together.
 *
 * Slots are numbered in rows, with one slot for each part. The cache grows and shrinks by its last rows, whose
 * frames are in the last chunks (page-frames.ts). Consecutive pages have neighbouring buckets, so a small
 * database touches little of the index, however large the limit is.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { PagesChanged } from '../../log/pages-changed.ts';
import { type FileBuffers, FileIndex, MAX_PARTS } from './file-index.ts';
import { FilePages } from './file-pages.ts';
import { CHUNK_PAGES, PageFrames } from './page-frames.ts';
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

/** The number of versions that have data. This cell and the next two belong to the whole cache. */
const HELD = 0;
/** The number of rows that a part may use. */
const ROWS = 1;
/** The newest update of the chunks. */
const GENERATION = 2;
const CACHE_CELLS = 3;

/** The page survives the clock hand's next pass, because it was read again or prefetched. */
const REFERENCED = 1;
/** The page was prefetched and has not been read yet. */
const AHEAD = 2;
/** The page was never written. It reads as zeros, and its frame is unused. */
const EMPTY = 4;
/** The slot is in the free list. */
const VACANT = 8;
/** Only a scan has read the page. */
const SCANNED = 16;

const NONE = -1;

export interface SharedPagesBuffers {
  readonly slots: number;
  readonly index: SharedArrayBuffer;
  /** The frames of a cache with a fixed size. Empty if its chunks arrive as updates. */
  readonly chunks: readonly SharedArrayBuffer[];
  /** Null if the cache has no file. */
  readonly file: FileBuffers | null;
}

export type Found = 'data' | 'zeros' | 'nothing';

/**
 * Why a page was fetched: for a blocked statement, for one that will run again, or because read-ahead predicts it.
 */
export type FetchedFor = 'now' | 'rerun' | 'scan';
const FETCHED_FLAGS: Readonly<Record<FetchedFor, number>> = {
  now: 0,
  rerun: REFERENCED | AHEAD,
  scan: REFERENCED | AHEAD | SCANNED,
};

/** Receives a page's newest version under the lock of its part. `data` is valid only during the call. */
type TakeVersion = (part: number, page: number, lsn: number, data: Uint8Array, isScanned: boolean) => void;

/** Returns true if a read point in [lsn, through] is still in use. */
export type IsSeen = (lsn: number, through: number) => boolean;

interface Geometry {
  readonly partBits: number;
  readonly bucketBits: number;
  readonly partSlots: number;
}

export class SharedPages {
  readonly buffers: SharedPagesBuffers;
  readonly locks: PartLocks;
  readonly #partBits: number;
  readonly #partMask: number;
  readonly #bucketMask: number;
  /** The control cells of each part. */
  readonly #cells: Int32Array;
  readonly #cacheCells: Int32Array;
  /** For each part, the LSN of the last `clear`. */
  readonly #cleared: Float64Array;
  /** Each bucket's first slot, plus one. The versions of a page are chained newest first. */
  readonly #heads: Int32Array;
  /** For each bucket, the newest LSN that the volume's writer assigned to one of its pages. */
  readonly #written: Float64Array;
  // The following arrays are indexed by slot.
  readonly #lsn: Float64Array;
  readonly #through: Float64Array;
  readonly #page: Int32Array;
  /** The next slot in the bucket or in the free list, plus one. */
  readonly #next: Int32Array;
  readonly #flags: Int32Array;
  readonly #frames: PageFrames;
  readonly #file: FilePages | null;
  readonly #offerToFile: TakeVersion = (...version) => this.#file?.offer(...version);
  /** The LSN of the version that `read` or `peek` last returned. */
  returnedLsn = 0;
  /** The number of pages that this thread has read from the file. */
  fileReads = 0;

  constructor(buffers: SharedPagesBuffers, frames: PageFrames = new PageFrames(buffers.chunks)) {
    this.buffers = buffers;
    const { partBits, bucketBits, partSlots } = geometryOf(buffers.slots);
    const parts = 1 << partBits;
    const buckets = parts << bucketBits;
    const slots = parts * partSlots;
    this.#partBits = partBits;
    this.#partMask = parts - 1;
    this.#bucketMask = buckets - 1;
    let at = 0;
    const next = <Cells>(
      Type: new (buffer: SharedArrayBuffer, at: number, length: number) => Cells,
      length: number,
      bytes: number,
    ): Cells => {
      const cells = new Type(buffers.index, at, length);
      at += length * bytes;
      return cells;
    };
    this.#cleared = next(Float64Array, parts, 8);
    this.#written = next(Float64Array, buckets, 8);
    this.#lsn = next(Float64Array, slots, 8);
    this.#through = next(Float64Array, slots, 8);
    this.#heads = next(Int32Array, buckets, 4);
    this.#page = next(Int32Array, slots, 4);
    this.#next = next(Int32Array, slots, 4);
    this.#flags = next(Int32Array, slots, 4);
    this.#cells = next(Int32Array, parts * PART_CELLS, 4);
    this.#cacheCells = next(Int32Array, CACHE_CELLS, 4);
    this.locks = new PartLocks(next(Int32Array, parts, 4));
    this.#frames = frames;
    this.#file = buffers.file === null ? null : new FilePages(new FileIndex(buffers.file), this.locks);
  }

  /** Creates an empty cache of a fixed size. */
  static create(limitBytes: number, file: FileBuffers | null = null): SharedPages {
    const allocate = (bytes: number): SharedArrayBuffer => new SharedArrayBuffer(bytes);
    const { slots, index } = SharedPages.withoutFrames(limitBytes, allocate, file);
    const chunks = Array.from({ length: Math.ceil(slots / CHUNK_PAGES) }, (_, chunk) =>
      allocate(Math.min(CHUNK_PAGES, slots - chunk * CHUNK_PAGES) * PAGE_SIZE_BYTES),
    );
    const pages = new SharedPages({ slots, index, chunks, file });
    pages.growTo(slots);
    return pages;
  }

  /** Creates the index of a cache that can grow to `limitBytes`. */
  static withoutFrames(
    limitBytes: number,
    allocate: (bytes: number) => SharedArrayBuffer,
    file: FileBuffers | null,
  ): SharedPagesBuffers {
    const { partBits, bucketBits, partSlots } = geometryOf(Math.floor(limitBytes / PAGE_SIZE_BYTES));
    const parts = 1 << partBits;
    const slots = parts * partSlots;
    const indexBytes =
      (parts << bucketBits) * 12 + slots * 28 + parts * (12 + PART_CELLS * 4) + CACHE_CELLS * 4;
    return { slots, index: allocate(indexBytes), chunks: [], file };
  }

  /** The total size of the versions that have data. */
  get bytes(): number {
    return Atomics.load(this.#cacheCells, HELD) * PAGE_SIZE_BYTES;
  }

  /** The number of versions that fit at present. */
  get capacity(): number {
    return Atomics.load(this.#cacheCells, ROWS) << this.#partBits;
  }

  /** Makes every thread apply the updates of the chunks up to `generation` before it touches a frame. */
  publish(generation: number): void {
    Atomics.store(this.#cacheCells, GENERATION, generation);
  }

  growTo(slots: number): void {
    Atomics.store(this.#cacheCells, ROWS, Math.min(slots, this.buffers.slots) >>> this.#partBits);
  }

  /**
   * Drops the versions beyond the first `slots` slots, whose frames no thread touches afterwards. Returns false, and
   * keeps the capacity, if a lock is held for too long.
   */
  shrinkTo(slots: number): boolean {
    const rows = slots >>> this.#partBits;
    const before = Atomics.exchange(this.#cacheCells, ROWS, rows);
    for (let part = 0; part <= this.#partMask; part += 1) {
      if (this.locks.tryLocked(part, () => this.#dropRowsFrom(rows, part))) continue;
      Atomics.store(this.#cacheCells, ROWS, before);
      return false;
    }
    return true;
  }

  /** Copies the page at read point `at` to the start of `into`. For 'zeros', nothing is copied. */
  read(page: number, at: number, into: Uint8Array): Found {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const slot = this.#find(bucket, page, at);
    if (slot !== NONE) {
      const flags = this.#flags[slot] as number;
      // The first read of a prefetched page is not a reuse: a scan reads every page once.
      this.#flags[slot] = (flags & EMPTY) | ((flags & AHEAD) === 0 ? REFERENCED : flags & SCANNED);
    }
    const found = slot === NONE ? this.#readFile(bucket, page, at, into) : this.#copyOut(slot, into);
    this.#unlock(part);
    return found;
  }

  /** Works like `read`, but does not affect the eviction order. */
  peek(page: number, at: number, into: Uint8Array): Found {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const slot = this.#find(bucket, page, at);
    const found = slot === NONE ? this.#readFile(bucket, page, at, into) : this.#copyOut(slot, into);
    this.#unlock(part);
    return found;
  }

  has(page: number, at: number): boolean {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const isHeld =
      this.#find(bucket, page, at) !== NONE || (this.#file?.index.stampOf(part, page, at) ?? 0) !== 0;
    this.#unlock(part);
    return isHeld;
  }

  /**
   * Records that the writer changed the page at `lsn`, which ends the validity of the cached version. It must
   * be called before any thread can request the new version from storage.
   */
  supersede(page: number, lsn: number): void {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    this.#written[bucket] = lsn;
    const newest = this.#newestOf(bucket, page);
    if (newest !== NONE && (this.#through[newest] as number) >= lsn) this.#through[newest] = lsn - 1;
    this.#file?.index.supersede(page, lsn);
    this.#unlock(part);
  }

  /** Works like `supersede` for what another compute node has changed. */
  supersedeChanged({ firstLsn, pages, span }: PagesChanged): void {
    for (const [i, page] of pages.entries()) this.supersede(page, firstLsn + i);
    if (span !== undefined) this.clear(span.lastLsn);
  }

  /**
   * Caches a version from the writer that has become durable. `through` is the LSN before the next version.
   * Older versions that no read point sees any more are dropped to make space.
   */
  putWritten(page: number, lsn: number, through: number, data: Uint8Array, isSeen: IsSeen): void {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    this.#dropUnseen(bucket, page, lsn, isSeen);
    const same = this.#find(bucket, page, lsn);
    // A reader thread may have fetched this version in the meantime.
    if (same !== NONE && this.#lsn[same] === lsn) {
      this.#through[same] = Math.max(this.#through[same] as number, through);
    } else {
      this.#insert(bucket, page, lsn, through, data, REFERENCED);
    }
    this.#unlock(part);
  }

  /**
   * Caches a version that storage returned for read point `at`. `data` is null for a page that was never
   * written. `knownThrough` is the end of its validity as the writer knows it, or null to derive that here.
   * Throws CORRUPT if invariant 3 is violated.
   */
  putFetched(
    page: number,
    lsn: number,
    at: number,
    knownThrough: number | null,
    data: Uint8Array | null,
    purpose: FetchedFor,
  ): void {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    let newer = NONE;
    let slot = this.#newestOf(bucket, page);
    while (slot !== NONE && (this.#lsn[slot] as number) > lsn) {
      newer = slot;
      slot = this.#olderThan(slot);
    }
    const newerLsn = newer === NONE ? Number.POSITIVE_INFINITY : (this.#lsn[newer] as number);
    const isSame = slot !== NONE && this.#lsn[slot] === lsn;
    const isUnknown = slot !== NONE && !isSame && (this.#through[slot] as number) >= lsn;
    if (newerLsn <= at || isUnknown) {
      this.#unlock(part);
      throw newerLsn <= at ? lostVersion(page, at, lsn, newerLsn) : foreignVersion(page, at, lsn);
    }
    const isCurrent = newer === NONE && this.#lastWritten(bucket) <= at;
    const through = knownThrough ?? (isCurrent ? Number.POSITIVE_INFINITY : at);
    if (isSame) this.#through[slot] = Math.max(this.#through[slot] as number, through);
    else this.#insert(bucket, page, lsn, through, data, FETCHED_FLAGS[purpose]);
    this.#unlock(part);
  }

  /**
   * Writes a page of a large commit to the file only. No read point reaches its LSN before the commit is durable, and
   * no other commit starts until then.
   */
  putSent(page: number, lsn: number, data: Uint8Array): void {
    if (this.#file === null) return;
    const part = this.#lock(this.#bucketOf(page));
    this.#file.offer(part, page, lsn, data, true);
    this.#unlock(part);
  }

  /**
   * Empties the cache. All writes that bypassed the cache must be at or below `lsn`. A page that was
   * requested before that LSN will be valid only up to its own read point.
   */
  clear(lsn: number): void {
    for (let part = 0; part <= this.#partMask; part += 1) {
      this.#lock(part);
      this.#dropRowsFrom(0, part);
      this.#file?.index.clear(part);
      this.#cleared[part] = Math.max(this.#cleared[part] as number, lsn);
      this.#unlock(part);
    }
  }

  /** Closes this thread's descriptor of the file. */
  close(): void {
    this.#file?.close();
  }

  // The main thread uses the following methods to fill the file and to keep it (cache-file.ts).

  partOf(page: number): number {
    return this.#bucketOf(page) & this.#partMask;
  }

  /** Returns false if the page has certainly not changed since the cache was created. Call it under the lock. */
  mayHaveBeenWritten(page: number): boolean {
    return this.#lastWritten(this.#bucketOf(page)) > 0;
  }

  /** Passes the slot's version to `take` if it is the newest of its page. Returns false if the lock is not free. */
  withNewestIn(slot: number, take: TakeVersion): boolean {
    const part = slot & this.#partMask;
    return this.locks.tryLocked(part, () => {
      if (slot >>> this.#partBits < (this.#cells[part * PART_CELLS + USED] as number))
        this.#ifNewest(slot, take);
    });
  }

  /** Call it once all threads have ended. One that died with a lock may have left that part half changed. */
  dropLockedParts(): void {
    for (let part = 0; part <= this.#partMask; part += 1) {
      if (!this.locks.isHeld(part)) continue;
      this.#cells[part * PART_CELLS + USED] = 0;
      this.#file?.index.clear(part);
      this.locks.unlock(part);
    }
  }

  /** Looks in the file for a version that is not in memory. It releases the lock meanwhile. */
  #readFile(bucket: number, page: number, at: number, into: Uint8Array): Found {
    const file = this.#file;
    const part = bucket & this.#partMask;
    if (file === null || !file.read(part, page, at, into)) return 'nothing';
    const fileSlot = file.index.slotOf(page);
    const lsn = file.index.lsnIn(fileSlot);
    this.returnedLsn = lsn;
    this.fileReads += 1;
    // The pages of a scan would only push others out of memory.
    if (file.isScanning && !this.#hasFreeSlot(part)) return 'data';
    const through = file.index.throughIn(fileSlot);
    const same = this.#find(bucket, page, lsn);
    if (same === NONE) this.#insert(bucket, page, lsn, through, into, 0);
    else if (this.#lsn[same] === lsn) this.#through[same] = Math.max(this.#through[same] as number, through);
    return 'data';
  }

  /** Older versions stay out of the file, which has one slot for each page. */
  #ifNewest(slot: number, take: TakeVersion): void {
    const flags = this.#flags[slot] as number;
    if ((flags & (EMPTY | VACANT)) !== 0 || this.#through[slot] !== Number.POSITIVE_INFINITY) return;
    const [page, lsn] = [this.#page[slot] as number, this.#lsn[slot] as number];
    take(slot & this.#partMask, page, lsn, this.#frameOf(slot), (flags & SCANNED) !== 0);
  }

  #hasFreeSlot(part: number): boolean {
    const cells = part * PART_CELLS;
    return (
      this.#cells[cells + FREE] !== 0 ||
      (this.#cells[cells + USED] as number) < Atomics.load(this.#cacheCells, ROWS)
    );
  }

  #dropRowsFrom(rows: number, part: number): void {
    const cells = part * PART_CELLS;
    const used = this.#cells[cells + USED] as number;
    if (used <= rows) return;
    for (let row = used - 1; row >= rows; row -= 1) {
      const slot = this.#slotAt(row, part);
      if (this.#flags[slot] !== VACANT) this.#remove(this.#bucketOf(this.#page[slot] as number), slot);
    }
    this.#cells[cells + FREE] = 0;
    for (let row = 0; row < rows; row += 1) {
      if (this.#flags[this.#slotAt(row, part)] === VACANT) this.#vacate(this.#slotAt(row, part));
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
  #bucketOf(page: number): number {
    const place = this.#file === null ? page : this.#file.index.slotOf(page);
    const shift = Math.imul(place >>> this.#partBits, HASH_FACTOR) >>> (32 - MAX_PART_BITS);
    return (page & this.#bucketMask & ~this.#partMask) | ((page + shift) & this.#partMask);
  }

  /** Locks the bucket's part, and returns that part. */
  #lock(bucket: number): number {
    const part = bucket & this.#partMask;
    this.locks.lock(part);
    return part;
  }

  /** Releases the lock, and then writes to the file what was evicted under it. */
  #unlock(part: number): void {
    this.locks.unlock(part);
    this.#file?.writeOffered(part);
  }

  #copyOut(slot: number, into: Uint8Array): Found {
    this.returnedLsn = this.#lsn[slot] as number;
    if (((this.#flags[slot] as number) & EMPTY) !== 0) return 'zeros';
    into.set(this.#frameOf(slot));
    return 'data';
  }

  #frameOf(slot: number): Uint8Array {
    return this.#frames.of(slot, Atomics.load(this.#cacheCells, GENERATION));
  }

  #lastWritten(bucket: number): number {
    return Math.max(this.#written[bucket] as number, this.#cleared[bucket & this.#partMask] as number);
  }

  #newestOf(bucket: number, page: number): number {
    for (
      let slot = (this.#heads[bucket] as number) - 1;
      slot !== NONE;
      slot = (this.#next[slot] as number) - 1
    ) {
      if (this.#page[slot] === page) return slot;
    }
    return NONE;
  }

  #olderThan(slot: number): number {
    const page = this.#page[slot];
    for (
      let next = (this.#next[slot] as number) - 1;
      next !== NONE;
      next = (this.#next[next] as number) - 1
    ) {
      if (this.#page[next] === page) return next;
    }
    return NONE;
  }

  /** Returns the slot of the version that is valid at `at`, or NONE. */
  #find(bucket: number, page: number, at: number): number {
    let slot = this.#newestOf(bucket, page);
    while (slot !== NONE && (this.#lsn[slot] as number) > at) slot = this.#olderThan(slot);
    return slot !== NONE && at <= (this.#through[slot] as number) ? slot : NONE;
  }

  #dropUnseen(bucket: number, page: number, lsn: number, isSeen: IsSeen): void {
    let slot = this.#newestOf(bucket, page);
    while (slot !== NONE) {
      const older = this.#olderThan(slot);
      const from = this.#lsn[slot] as number;
      if (from < lsn && !isSeen(from, this.#through[slot] as number)) this.#remove(bucket, slot);
      slot = older;
    }
  }

  #insert(
    bucket: number,
    page: number,
    lsn: number,
    through: number,
    data: Uint8Array | null,
    flags: number,
  ): void {
    const slot = this.#takeSlot(bucket);
    this.#lsn[slot] = lsn;
    this.#through[slot] = through;
    this.#page[slot] = page;
    this.#flags[slot] = data === null ? flags | EMPTY : flags;
    if (data !== null) {
      this.#frameOf(slot).set(data);
      Atomics.add(this.#cacheCells, HELD, 1);
    }
    let before = NONE;
    let other = this.#newestOf(bucket, page);
    while (other !== NONE && (this.#lsn[other] as number) > lsn) {
      before = other;
      other = this.#olderThan(other);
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
    const part = bucket & this.#partMask;
    const cells = part * PART_CELLS;
    const free = this.#cells[cells + FREE] as number;
    if (free !== 0) {
      this.#cells[cells + FREE] = this.#next[free - 1] as number;
      return free - 1;
    }
    const used = this.#cells[cells + USED] as number;
    if (used < Atomics.load(this.#cacheCells, ROWS)) {
      this.#cells[cells + USED] = used + 1;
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
      const flags = this.#flags[slot] as number;
      if ((flags & REFERENCED) === 0) {
        if (this.#file !== null) this.#ifNewest(slot, this.#offerToFile);
        this.#remove(this.#bucketOf(this.#page[slot] as number), slot);
        return;
      }
      this.#flags[slot] = flags & ~REFERENCED;
    }
  }

  #remove(bucket: number, slot: number): void {
    const first = (this.#heads[bucket] as number) - 1;
    if (first === slot) {
      this.#heads[bucket] = this.#next[slot] as number;
    } else {
      let before = first;
      while ((this.#next[before] as number) - 1 !== slot) before = (this.#next[before] as number) - 1;
      this.#next[before] = this.#next[slot] as number;
    }
    if (((this.#flags[slot] as number) & EMPTY) === 0) Atomics.sub(this.#cacheCells, HELD, 1);
    this.#vacate(slot);
  }

  #vacate(slot: number): void {
    const free = (slot & this.#partMask) * PART_CELLS + FREE;
    this.#flags[slot] = VACANT;
    this.#next[slot] = this.#cells[free] as number;
    this.#cells[free] = slot + 1;
  }
}

function geometryOf(slots: number): Geometry {
  const partBits = Math.min(MAX_PART_BITS, Math.floor(Math.log2(Math.max(1, slots / MIN_PART_SLOTS))));
  const partSlots = Math.max(1, slots >>> partBits);
  return {
    partBits,
    partSlots,
    bucketBits: Math.max(MIN_BUCKET_BITS, Math.ceil(Math.log2(partSlots))),
  };
}

function lostVersion(page: number, at: number, lsn: number, known: number): TidemarkError {
  return new TidemarkError(
    'CORRUPT',
    `storage returned page ${page} at LSN ${at} with version ${lsn}, older than the known version ${known}`,
    { nextStep: 'check the storage nodes with tidemark status; the copy that responded has lost records' },
  );
}

function foreignVersion(page: number, at: number, lsn: number): TidemarkError {
  return new TidemarkError(
    'CORRUPT',
    `storage returned page ${page} at LSN ${at} with version ${lsn}, which this volume's writer never wrote`,
    { nextStep: 'check with tidemark status whether two writers share an epoch' },
  );
}
