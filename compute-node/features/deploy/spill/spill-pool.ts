/**
 * The memory and the scratch files that the lists and maps of one step share. They start in memory, and the largest
 * moves to a scratch file whenever they exceed the limit together.
 *
 * Invariant: after a failed write or read of a scratch file, the contents are undefined and the pool must be closed.
 */
import { MIB, PAGE_SIZE_BYTES } from '../../../../src/base/limits.ts';
import type { ScratchSpace } from '../../../engine/scratch/scratch-space.ts';

/** Moving this much to a file blocks the main thread for a fraction of a second. */
export const STEP_MEMORY_BYTES = 16 * MIB;
/** A split works on two pages of an index at once. */
const MIN_CACHED_PAGES = 2;
/** The approximate memory for a string or an array, besides its contents. */
const OVERHEAD_BYTES = 40;

export interface SpillOptions {
  readonly scratch: ScratchSpace;
  /** The memory for entries that have not moved to a file. The cached pages of indexes get as much again. */
  readonly memoryBytes: number;
}

/** What a list or a map can hold. */
export type Storable = string | null | readonly Storable[];

export interface Spillable {
  /** Moves the entries to a scratch file. An iteration that has begun is not disturbed. */
  spill(): void;
  close(): void;
}

export interface CachedPage {
  evict(): void;
}

export function memoryOf(value: Storable): number {
  if (value === null) return 0;
  if (typeof value === 'string') return OVERHEAD_BYTES + value.length;
  let bytes = OVERHEAD_BYTES;
  for (const part of value) bytes += memoryOf(part);
  return bytes;
}

export class SpillPool {
  readonly scratch: ScratchSpace;
  readonly #limitBytes: number;
  readonly #maxPages: number;
  /** The memory of each list and map that has had an entry. */
  readonly #members = new Map<Spillable, number>();
  /** The oldest comes first. */
  readonly #pages = new Set<CachedPage>();
  #usedBytes = 0;

  /** The caller must call `close`. */
  constructor({ scratch, memoryBytes }: SpillOptions) {
    this.scratch = scratch;
    this.#limitBytes = memoryBytes;
    this.#maxPages = Math.max(MIN_CACHED_PAGES, memoryBytes / PAGE_SIZE_BYTES);
  }

  /** Counts a change of a member's memory. Any member may spill during the call. */
  count(member: Spillable, bytes: number): void {
    this.#members.set(member, (this.#members.get(member) ?? 0) + bytes);
    this.#usedBytes += bytes;
    while (this.#usedBytes > this.#limitBytes) {
      const [largest, freedBytes] = [...this.#members].reduce((a, b) => (b[1] > a[1] ? b : a));
      largest.spill();
      this.#members.set(largest, 0);
      this.#usedBytes -= freedBytes;
    }
  }

  release(member: Spillable): void {
    this.#usedBytes -= this.#members.get(member) ?? 0;
    this.#members.delete(member);
  }

  /** Counts a page that has come into memory, and evicts the oldest one if the cache is full. */
  cache(page: CachedPage): void {
    for (const oldest of this.#pages) {
      if (this.#pages.size < this.#maxPages) break;
      oldest.evict();
      this.#pages.delete(oldest);
    }
    this.#pages.add(page);
  }

  uncache(page: CachedPage): void {
    this.#pages.delete(page);
  }

  close(): void {
    for (const member of [...this.#members.keys()]) member.close();
  }
}
