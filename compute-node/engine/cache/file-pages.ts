/**
 * One thread's access to a volume's cache file, the second tier of its page cache. The I/O is synchronous.
 *
 * Invariants
 * 1. No I/O happens under a lock. A read counts only if its slot has the same stamp afterwards.
 * 2. No method throws. Whatever goes wrong with the file is a miss, and drops the entry for all threads.
 * 3. Each thread has its own descriptor, so that none can be closed and reused under it.
 */
import { closeSync, openSync, readSync, writeSync } from 'node:fs';
import { decryptSector, encryptSector } from '../../../src/adapters/encryption/scratch-file.ts';
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { FileIndex } from './file-index.ts';
import { pageChecksum } from './page-checksum.ts';
import type { PartLocks } from './part-locks.ts';

/** A thread is scanning once it has read this many pages in a row that each closely follow the one before. */
const SCAN_PAGES = 4;
/** A table's pages alternate with those of its indexes if they have grown together. */
const MAX_SCAN_GAP_PAGES = 6;
/** A scan reads this many slots with one call. */
const RUN_SLOTS = 32;
/** After a failed write, a thread lets this many evicted pages go before it tries again. */
const PAUSE_PAGES = 1_000;

export class FilePages {
  readonly index: FileIndex;
  readonly #locks: PartLocks;
  #descriptor: number | null = null;
  #generation = 0;
  #pausedPages = 0;
  /** The page that `offer` has taken and `writeOffered` has not written yet, or 0. */
  #offeredPage = 0;
  readonly #offered = new Uint8Array(PAGE_SIZE_BYTES);
  #lastPage = 0;
  #pagesInOrder = 0;
  /** The slots that were read with one call: the first, the stamps from before that call, and the bytes. */
  #runSlot = 0;
  readonly #runStamps = new Float64Array(RUN_SLOTS);
  #runPages: readonly Uint8Array[] | null = null;

  constructor(index: FileIndex, locks: PartLocks) {
    this.index = index;
    this.#locks = locks;
  }

  /** True if the last read was part of a scan. */
  get isScanning(): boolean {
    return this.#pagesInOrder >= SCAN_PAGES;
  }

  /**
   * Copies the page at read point `at` to `into`, or returns false. Call it under the lock of the part, which it
   * releases for the I/O and then takes again.
   */
  read(part: number, page: number, at: number, into: Uint8Array): boolean {
    const { index } = this;
    const stamp = index.stampOf(part, page, at);
    if (stamp === 0) return false;
    const slot = index.slotOf(page);
    const checksum = index.checksumIn(slot);
    this.#locks.unlock(part);
    const gap = page - this.#lastPage;
    this.#pagesInOrder = gap > 0 && gap <= MAX_SCAN_GAP_PAGES ? this.#pagesInOrder + 1 : 0;
    this.#lastPage = page;
    const isIntact = this.#readSlot(slot, stamp, checksum, into);
    this.#locks.lock(part);
    if (index.stampOf(part, page, at) !== stamp) return false;
    if (!isIntact) index.drop(page);
    index.count(isIntact ? 'hits' : 'errors');
    return isIntact;
  }

  /** Takes a copy of a page's newest version if the file wants it. Call it under the lock, and `writeOffered` after. */
  offer(part: number, page: number, lsn: number, data: Uint8Array, isScanned: boolean): void {
    if (this.#pausedPages > 0) {
      this.#pausedPages -= 1;
    } else if (this.#offeredPage === 0 && this.index.claim(part, page, lsn, isScanned)) {
      this.#offered.set(data);
      this.#offeredPage = page;
    }
  }

  /** Call it without the lock. `part` is the one for which `offer` may have been called. */
  writeOffered(part: number): void {
    const page = this.#offeredPage;
    if (page === 0) return;
    this.#offeredPage = 0;
    const checksum = this.#writeSlot(this.index.slotOf(page), this.#offered);
    this.#locks.lock(part);
    this.index.finish(page, checksum);
    this.#locks.unlock(part);
  }

  close(): void {
    const descriptor = this.#descriptor;
    this.#descriptor = null;
    try {
      if (descriptor !== null) closeSync(descriptor);
    } catch {
      // Some file systems report a failed write only here. The checksums reveal its effect.
    }
  }

  /** Returns the checksum, or null if the write failed. */
  #writeSlot(slot: number, data: Uint8Array): number | null {
    try {
      const stored = storedFormOf(this.index, slot, data);
      const written = writeSync(this.#open(), stored, 0, PAGE_SIZE_BYTES, slot * PAGE_SIZE_BYTES);
      if (written === PAGE_SIZE_BYTES) return pageChecksum(stored);
    } catch {
      // The failure is counted below, like a short write.
    }
    this.index.count('errors');
    this.#pausedPages = PAUSE_PAGES;
    return null;
  }

  #readSlot(slot: number, stamp: number, checksum: number, into: Uint8Array): boolean {
    const { index } = this;
    try {
      if (this.isScanning && this.#inRun(slot, stamp) === null) this.#readRun(slot);
      const stored = this.#inRun(slot, stamp) ?? into;
      if (stored === into && readSync(this.#open(), into, 0, PAGE_SIZE_BYTES, slot * PAGE_SIZE_BYTES) === 0)
        return false;
      if (pageChecksum(stored) !== checksum) return false;
      if (index.get('isEncrypted') === 1) into.set(decryptSector(index.key, stored, slot));
      else if (stored !== into) into.set(stored);
      return true;
    } catch {
      return false;
    }
  }

  #inRun(slot: number, stamp: number): Uint8Array | null {
    const at = slot - this.#runSlot;
    return at >= 0 && at < RUN_SLOTS && this.#runStamps[at] === stamp ? (this.#runPages?.[at] ?? null) : null;
  }

  #readRun(first: number): void {
    this.#runPages ??= pagesOfRun();
    this.#runSlot = first;
    const count = Math.min(RUN_SLOTS, this.index.slots - first);
    for (let i = 0; i < RUN_SLOTS; i += 1) this.#runStamps[i] = i < count ? this.index.stampIn(first + i) : 0;
    const bytes = new Uint8Array((this.#runPages[0] as Uint8Array).buffer);
    let readBytes = 0;
    try {
      readBytes = readSync(this.#open(), bytes, 0, count * PAGE_SIZE_BYTES, first * PAGE_SIZE_BYTES);
    } finally {
      this.#runStamps.fill(0, Math.floor(readBytes / PAGE_SIZE_BYTES));
    }
  }

  #open(): number {
    const generation = this.index.get('generation');
    if (generation !== this.#generation) this.close();
    this.#generation = generation;
    this.#descriptor ??= openSync(this.index.buffers.path, 'r+');
    return this.#descriptor;
  }
}

/** Returns the bytes that the file holds for a page. The checksum covers these, so a kept index reveals nothing. */
export function storedFormOf(index: FileIndex, slot: number, data: Uint8Array): Uint8Array {
  return index.get('isEncrypted') === 1 ? encryptSector(index.key, data, slot) : data;
}

function pagesOfRun(): Uint8Array[] {
  const buffer = new ArrayBuffer(RUN_SLOTS * PAGE_SIZE_BYTES);
  return Array.from(
    { length: RUN_SLOTS },
    (_, i) => new Uint8Array(buffer, i * PAGE_SIZE_BYTES, PAGE_SIZE_BYTES),
  );
}
