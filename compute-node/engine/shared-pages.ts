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
 *
 * Pages are partitioned into parts by a hash of their numbers. Each part has its own lock, hash table and
 * CLOCK eviction, in which pages read twice survive a scan and prefetched pages stay until the scan reaches
 * them. A thread that dies holding a lock would block the others, so a volume's threads end together.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import type { PagesChanged } from '../log/pages-changed.ts';

const MAX_PART_BITS = 6;
/** Parts with fewer slots than this fill unevenly. */
const MIN_PART_SLOTS = 64;
const MIN_BUCKET_BITS = 6;
/** Spreads adjacent pages over all parts (Knuth's multiplicative hash). */
const HASH_FACTOR = 0x9e37_79b1;

/** The indexes of each part's 32-bit control cells. */
const LOCK = 0;
const HAND = 1;
/** The most recently freed slot, plus one. The rest of the free list follows through `next`. */
const FREE = 2;
/** The number of slots that have ever been used. */
const USED = 3;
const PART_CELLS = 4;

const UNLOCKED = 0;
const LOCKED = 1;
/** Locked, and another thread may be sleeping on the lock. */
const CONTENDED = 2;
/** How often a thread polls a held lock before it sleeps. A lock is held for less than a microsecond. */
const SPINS = 200;

/** The page survives the clock hand's next pass, because it was read again or prefetched. */
const REFERENCED = 1;
/** The page was prefetched and has not been read yet. */
const AHEAD = 2;
/** The page was never written. It reads as zeros, and its frame is unused. */
const EMPTY = 4;

const NONE = -1;

export interface SharedPagesBuffers {
  readonly slots: number;
  readonly index: SharedArrayBuffer;
  readonly frames: SharedArrayBuffer;
}

export type Found = 'data' | 'zeros' | 'nothing';

/** Returns true if a read point in [lsn, through] is still in use. */
export type IsSeen = (lsn: number, through: number) => boolean;

interface Geometry {
  readonly partBits: number;
  readonly bucketBits: number;
  readonly partSlots: number;
}

export class SharedPages {
  readonly buffers: SharedPagesBuffers;
  readonly #bucketBits: number;
  readonly #partSlots: number;
  readonly #hashShift: number;
  /** The control cells of each part. */
  readonly #cells: Int32Array;
  /** The number of versions that have data. */
  readonly #held: Int32Array;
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
  readonly #frames: Uint8Array;
  /** The LSN of the version that `read` or `peek` last returned. */
  returnedLsn = 0;

  constructor(buffers: SharedPagesBuffers) {
    this.buffers = buffers;
    const { partBits, bucketBits, partSlots } = geometryOf(buffers.slots);
    const parts = 1 << partBits;
    const buckets = parts << bucketBits;
    const slots = parts * partSlots;
    this.#bucketBits = bucketBits;
    this.#partSlots = partSlots;
    this.#hashShift = 32 - partBits - bucketBits;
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
    this.#written = next(Float64Array, buckets, 8);
    this.#lsn = next(Float64Array, slots, 8);
    this.#through = next(Float64Array, slots, 8);
    this.#heads = next(Int32Array, buckets, 4);
    this.#page = next(Int32Array, slots, 4);
    this.#next = next(Int32Array, slots, 4);
    this.#flags = next(Int32Array, slots, 4);
    this.#cells = next(Int32Array, parts * PART_CELLS, 4);
    this.#held = next(Int32Array, 1, 4);
    this.#frames = new Uint8Array(buffers.frames);
  }

  /** Creates an empty cache. The operating system commits the memory only as it is used. */
  static create(limitBytes: number): SharedPages {
    const { partBits, bucketBits, partSlots } = geometryOf(Math.floor(limitBytes / PAGE_SIZE_BYTES));
    const parts = 1 << partBits;
    const slots = parts * partSlots;
    const indexBytes = (parts << bucketBits) * 12 + slots * 28 + parts * PART_CELLS * 4 + 4;
    return new SharedPages({
      slots,
      index: new SharedArrayBuffer(indexBytes),
      frames: new SharedArrayBuffer(slots * PAGE_SIZE_BYTES),
    });
  }

  /** The total size of the versions that have data. */
  get bytes(): number {
    return Atomics.load(this.#held, 0) * PAGE_SIZE_BYTES;
  }

  /** Copies the page at read point `at` to the start of `into`. For 'zeros', nothing is copied. */
  read(page: number, at: number, into: Uint8Array): Found {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const slot = this.#find(bucket, page, at);
    let found: Found = 'nothing';
    if (slot !== NONE) {
      const flags = this.#flags[slot] as number;
      // The first read of a prefetched page is not a reuse: a scan reads every page once.
      this.#flags[slot] = (flags & EMPTY) | ((flags & AHEAD) === 0 ? REFERENCED : 0);
      found = this.#copyOut(slot, into);
    }
    this.#unlock(part);
    return found;
  }

  /** Works like `read`, but does not affect the eviction order. */
  peek(page: number, at: number, into: Uint8Array): Found {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const slot = this.#find(bucket, page, at);
    const found = slot === NONE ? 'nothing' : this.#copyOut(slot, into);
    this.#unlock(part);
    return found;
  }

  has(page: number, at: number): boolean {
    const bucket = this.#bucketOf(page);
    const part = this.#lock(bucket);
    const slot = this.#find(bucket, page, at);
    this.#unlock(part);
    return slot !== NONE;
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
   * written, and `isAhead` marks a prefetched page. `knownThrough` is the end of its validity as the writer
   * knows it, or null to derive that here. Throws CORRUPT if invariant 3 is violated.
   */
  putFetched(
    page: number,
    lsn: number,
    at: number,
    knownThrough: number | null,
    data: Uint8Array | null,
    isAhead: boolean,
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
    const isCurrent = newer === NONE && (this.#written[bucket] as number) <= at;
    const through = knownThrough ?? (isCurrent ? Number.POSITIVE_INFINITY : at);
    if (isSame) this.#through[slot] = Math.max(this.#through[slot] as number, through);
    else this.#insert(bucket, page, lsn, through, data, isAhead ? REFERENCED | AHEAD : 0);
    this.#unlock(part);
  }

  /**
   * Empties the cache. All writes that bypassed the cache must be at or below `lsn`. A page that was
   * requested before that LSN will be valid only up to its own read point.
   */
  clear(lsn: number): void {
    const buckets = 1 << this.#bucketBits;
    for (let first = 0; first < this.#heads.length; first += buckets) {
      const part = this.#lock(first);
      for (let bucket = first; bucket < first + buckets; bucket += 1) {
        while (this.#heads[bucket] !== 0) this.#remove(bucket, (this.#heads[bucket] as number) - 1);
        this.#written[bucket] = Math.max(this.#written[bucket] as number, lsn);
      }
      this.#unlock(part);
    }
  }

  #bucketOf(page: number): number {
    return Math.imul(page, HASH_FACTOR) >>> this.#hashShift;
  }

  /** Locks the bucket's part, and returns the part's first cell for `unlock`. */
  #lock(bucket: number): number {
    const part = (bucket >>> this.#bucketBits) * PART_CELLS;
    if (Atomics.compareExchange(this.#cells, part + LOCK, UNLOCKED, LOCKED) !== UNLOCKED) this.#await(part);
    return part;
  }

  #await(part: number): void {
    for (let i = 0; i < SPINS; i += 1) {
      if (Atomics.load(this.#cells, part + LOCK) !== UNLOCKED) continue;
      if (Atomics.compareExchange(this.#cells, part + LOCK, UNLOCKED, LOCKED) === UNLOCKED) return;
    }
    while (Atomics.exchange(this.#cells, part + LOCK, CONTENDED) !== UNLOCKED) {
      Atomics.wait(this.#cells, part + LOCK, CONTENDED);
    }
  }

  #unlock(part: number): void {
    if (Atomics.exchange(this.#cells, part + LOCK, UNLOCKED) === CONTENDED) {
      Atomics.notify(this.#cells, part + LOCK, 1);
    }
  }

  #copyOut(slot: number, into: Uint8Array): Found {
    this.returnedLsn = this.#lsn[slot] as number;
    if (((this.#flags[slot] as number) & EMPTY) !== 0) return 'zeros';
    const at = slot * PAGE_SIZE_BYTES;
    into.set(this.#frames.subarray(at, at + PAGE_SIZE_BYTES));
    return 'data';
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
      this.#frames.set(data, slot * PAGE_SIZE_BYTES);
      Atomics.add(this.#held, 0, 1);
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
    const part = bucket >>> this.#bucketBits;
    const cells = part * PART_CELLS;
    const free = this.#cells[cells + FREE] as number;
    if (free !== 0) {
      this.#cells[cells + FREE] = this.#next[free - 1] as number;
      return free - 1;
    }
    const used = this.#cells[cells + USED] as number;
    if (used < this.#partSlots) {
      this.#cells[cells + USED] = used + 1;
      return part * this.#partSlots + used;
    }
    this.#evict(part);
    return this.#takeSlot(bucket);
  }

  #evict(part: number): void {
    const cells = part * PART_CELLS;
    for (;;) {
      const hand = this.#cells[cells + HAND] as number;
      const slot = part * this.#partSlots + hand;
      // Advance first, so that the new page in this slot is not the next one evicted.
      this.#cells[cells + HAND] = hand + 1 === this.#partSlots ? 0 : hand + 1;
      const flags = this.#flags[slot] as number;
      if ((flags & REFERENCED) === 0) {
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
    if (((this.#flags[slot] as number) & EMPTY) === 0) Atomics.sub(this.#held, 0, 1);
    const free = (bucket >>> this.#bucketBits) * PART_CELLS + FREE;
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
