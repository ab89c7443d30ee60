/**
 * What garbage collection (pages/collect.ts) keeps in memory between its passes over one segment: whether all
 * pages must be swept, and where deleted entries still take disk space.
 */
import { MIB } from '../../../src/base/limits.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { RetentionValue } from '../../../src/register/values.ts';

/** The store compacts this many neighbouring pages at a time: 4 MiB without their history. */
const PAGES_PER_RANGE = 1_024;
/** A range is compacted once this much of it was deleted. */
const RECLAIM_BYTES = 1 * MIB;

interface PageRange {
  readonly first: PageNumber;
  readonly last: PageNumber;
}

/** What retains history below the GC horizon, apart from the current pages. */
export interface Holds {
  readonly pins: readonly Lsn[];
  /** Data up to this LSN can be deleted if it is visible only on an abandoned branch. */
  readonly abandonedThrough: Lsn;
}

export class CollectionState {
  /** The retention value that the last pass fully applied. */
  retention: RetentionValue | null = null;
  /** The first page that the sweep has not visited, or null if no sweep is due. */
  sweepFrom: PageNumber | null = null;
  /** The lowest size of the pages since the last fold (pages/fold.ts). */
  foldedBytes = 0;
  #holds: Holds | null = null;
  /** The deleted bytes of each range. */
  #deleted: Map<number, number> | null = null;
  /** The LSNs through which peers are copying pages, each with the time until which the next request is awaited. */
  #copies: Map<Lsn, number> | null = null;

  /** Returns whether a copy of pages still needs the history at an LSN below `lsn`, which then must not be collected. */
  isCopiedBelow(lsn: number, nowMs: number): boolean {
    if (this.#copies === null) return false;
    for (const [throughLsn, untilMs] of this.#copies) if (untilMs <= nowMs) this.#copies.delete(throughLsn);
    return [...this.#copies.keys()].some((throughLsn) => throughLsn < lsn);
  }

  /** Keeps the history up to `throughLsn` whole, which it must still be. */
  keepForCopy(throughLsn: Lsn, untilMs: number): void {
    this.#copies ??= new Map();
    this.#copies.set(throughLsn, untilMs);
  }

  /** Called when pages came from a peer, which may have collected more. */
  forgetCopies(): void {
    this.#copies = null;
  }

  /** True if entries that were deleted since the start may still take disk space. */
  get mayHoldDeleted(): boolean {
    return this.#deleted !== null;
  }

  /** Starts a sweep when a hold has ended, and after a restart, when that is unknown. */
  noteHolds(holds: Holds): void {
    const before = this.#holds;
    const pins = new Set(holds.pins);
    this.#holds = holds;
    const isSame =
      before?.abandonedThrough === holds.abandonedThrough && before.pins.every((lsn) => pins.has(lsn));
    if (!isSame) this.sweepFrom = 0 as PageNumber;
  }

  noteDeleted(page: PageNumber, bytes: number): void {
    const range = Math.floor(page / PAGES_PER_RANGE);
    this.#deleted ??= new Map();
    this.#deleted.set(range, (this.#deleted.get(range) ?? 0) + bytes);
  }

  /** Returns the page ranges that are worth compacting, and forgets them. */
  takeReclaimable(leastBytes = RECLAIM_BYTES): readonly PageRange[] {
    if (this.#deleted === null) return [];
    const due = [...this.#deleted].flatMap(([range, bytes]) => (bytes >= leastBytes ? range : []));
    for (const range of due) this.#deleted.delete(range);
    if (this.#deleted.size === 0) this.#deleted = null;
    return due
      .sort((a, b) => a - b)
      .map((range) => ({
        first: (range * PAGES_PER_RANGE) as PageNumber,
        last: ((range + 1) * PAGES_PER_RANGE - 1) as PageNumber,
      }));
  }
}
