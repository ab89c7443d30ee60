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
  #holds: Holds | null = null;
  #hasAssumedDeleted = false;
  readonly #deletedBytes = new Map<number, number>();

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
    this.#deletedBytes.set(range, (this.#deletedBytes.get(range) ?? 0) + bytes);
  }

  /** Marks all pages once per process start, because earlier deletions may never have been compacted. */
  assumeDeleted(firstPage: number, lastPage: number): void {
    if (this.#hasAssumedDeleted) return;
    this.#hasAssumedDeleted = true;
    for (let page = firstPage; page <= lastPage; page += PAGES_PER_RANGE)
      this.noteDeleted(page as PageNumber, 1);
    if (lastPage >= firstPage) this.noteDeleted(lastPage as PageNumber, 1);
  }

  /** Returns the page ranges that are worth compacting, and forgets them. */
  takeReclaimable(
    leastBytes = RECLAIM_BYTES,
  ): readonly { readonly first: PageNumber; readonly last: PageNumber }[] {
    const ranges = [...this.#deletedBytes].filter(([, bytes]) => bytes >= leastBytes);
    for (const [range] of ranges) this.#deletedBytes.delete(range);
    return ranges.map(([range]) => ({
      first: (range * PAGES_PER_RANGE) as PageNumber,
      last: ((range + 1) * PAGES_PER_RANGE - 1) as PageNumber,
    }));
  }
}
