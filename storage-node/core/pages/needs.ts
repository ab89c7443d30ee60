/**
 * Decides which of a page's entries below the GC horizon the retained read points need. Keeping just the newest
 * version ≤ horizon would be wrong, because the head may descend from an older point.
 *
 * Every retained run has a lowest valid read point. The newest permanent image visible from that point is the oldest
 * entry that the run needs. A pin needs the same, up to its own LSN. A clone's page may have no such image because it
 * builds on the parent's page; all its entries are then needed.
 *
 * Among these lie *undone* entries, which no retained read point sees: those of a backtrack or of an unfinished large
 * commit. They go too, although no newer image has replaced them. The first of each series leaves a *stub*, a bundle without
 * data. Its backlink still reveals the loss of the record before it.
 *
 * Invariants. They hold whatever entries a damaged store returns, and are asserted.
 * 1. No entry that reaches the GC horizon goes.
 * 2. The *base* of each run and pin stays: the newest permanent image that its read point sees.
 * 3. So does every entry that the head sees above its base.
 */
import { assert } from '../../../src/base/assert.ts';
import { countLeading } from '../../../src/base/bisect.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { ReadPoint, Run } from '../../../src/log/run.ts';
import type { RetentionValue } from '../../../src/register/values.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import { isVisible, runById, type VisibleStretch, visiblePath } from '../../../src/timeline/visibility.ts';
import type { Holds } from '../segment/collection-state.ts';
import type { Segment } from '../segment/segment.ts';
import type { EntryOutline } from './outlines.ts';

/** An undone entry of at most this size serves as its own stub. */
const STUB_BYTES = 64;

/** The part of this volume that one read point sees, and the read point's LSN. */
interface Need {
  readonly path: readonly VisibleStretch[];
  readonly lsn: Lsn;
}

export interface Stub {
  readonly lsn: Lsn;
  readonly prevLsn: Lsn;
}

export class Needs {
  /** True if the volume is dropped, and only its clones' pins need anything. */
  readonly isOnlyPinned: boolean;
  readonly holds: Holds;
  readonly #segment: Segment;
  readonly #floor: Lsn;
  readonly #oldestOfRuns: readonly Need[];
  readonly #pins: readonly Need[];
  /** All that the needs see. It is null if undone entries must stay. */
  readonly #seen: LsnSet | null;

  /** `floor` is the GC horizon, capped at the coalesced LSN. */
  constructor(segment: Segment, retention: RetentionValue, floor: Lsn) {
    const { runs, volume, pagesThrough } = segment;
    const points = retention.pins.map(({ point }) => point).filter((point) => point.volume === volume);
    // The clones of a template pin the same point.
    const pins = [...new Map(points.map((point) => [`${point.run}/${point.lsn}`, point])).values()];
    // A segment that lacks a pin's run or records cannot yet determine what that pin needs.
    const knowsPins = pins.every(({ run, lsn }) => runById(runs, run) !== null && lsn <= pagesThrough);
    // A run may end with the records of another PG, above everything that this segment has coalesced.
    const horizon = retention.dropped ? floor : (Math.min(retention.floor, reachOf(segment) + 1) as Lsn);
    assert(floor <= retention.floor, 'collection must stay below the committed GC horizon');
    this.isOnlyPinned = retention.dropped && knowsPins;
    this.#segment = segment;
    this.#floor = floor;
    this.#oldestOfRuns = this.isOnlyPinned ? [] : oldestReadPoints(segment, horizon);
    this.#pins = pins.map((point) => needOf(segment, point));
    const stretches = [...this.#oldestOfRuns, ...this.#pins].flatMap(({ path }) => path);
    const isDecided = knowsPins || !retention.dropped;
    this.#seen = isDecided ? new LsnSet(stretches.filter((stretch) => stretch.volume === volume)) : null;
    this.holds = {
      pins: pins.map(({ lsn }) => lsn).filter((lsn) => lsn < horizon),
      abandonedThrough: this.isOnlyPinned
        ? floor
        : (Math.min(abandonedThrough(runs, horizon), pagesThrough) as Lsn),
    };
  }

  isSeenByHead(lsn: Lsn): boolean {
    return isVisible(this.#oldestOfRuns.at(-1)?.path ?? [], this.#segment.volume, lsn);
  }

  /** Takes all of a page's entries below the horizon, oldest first. Returns those to delete, and the stubs to write. */
  judge(entries: readonly EntryOutline[]): { readonly gone: EntryOutline[]; readonly stubs: Stub[] } {
    const bases = new Map<Need, Lsn>();
    const isReplaced = this.#replacedAmong(entries, bases);
    const gone: EntryOutline[] = [];
    const stubs: Stub[] = [];
    /** The end of the newest entry that stays, until a stub links to it. */
    let unlinkedLsn: Lsn | null = null;
    for (const entry of entries) {
      if (isReplaced(entry)) {
        gone.push(entry);
        unlinkedLsn = null;
      } else if (!this.#isUndone(entry)) {
        unlinkedLsn = Math.max(unlinkedLsn ?? NO_LSN, entry.lastLsn) as Lsn;
      } else if (unlinkedLsn === null || entry.firstLsn <= unlinkedLsn) {
        gone.push(entry);
      } else {
        if (entry.sizeBytes > STUB_BYTES || entry.isRow || entry.isImage) {
          gone.push(entry);
          stubs.push({ lsn: entry.firstLsn, prevLsn: unlinkedLsn });
        }
        unlinkedLsn = null;
      }
    }
    this.#check(gone, bases);
    return { gone, stubs };
  }

  #check(gone: readonly EntryOutline[], bases: ReadonlyMap<Need, Lsn>): void {
    const baseLsns = new Set(bases.values());
    const head = this.#oldestOfRuns.at(-1);
    const headBase = (head && bases.get(head)) ?? Number.POSITIVE_INFINITY;
    for (const { firstLsn, lastLsn, isPermanent } of gone) {
      assert(lastLsn < this.#floor, 'collection must keep an entry that reaches the GC horizon');
      assert(!isPermanent || !baseLsns.has(firstLsn), 'collection must keep the base of each run and pin');
      assert(
        lastLsn <= headBase || !this.isSeenByHead(firstLsn),
        'collection must keep what the head sees above its base',
      );
    }
  }

  #isUndone({ firstLsn, lastLsn }: EntryOutline): boolean {
    return lastLsn < this.#floor && this.#seen?.overlaps(firstLsn, lastLsn) === false;
  }

  /** Adds the LSN of each base that it finds to `bases`. */
  #replacedAmong(entries: readonly EntryOutline[], bases: Map<Need, Lsn>): (entry: EntryOutline) => boolean {
    const { volume } = this.#segment;
    const images = entries.filter(({ isPermanent }) => isPermanent);
    const baseOf = (need: Need): Lsn | null => {
      const image = images.findLast(
        ({ firstLsn }) => firstLsn <= need.lsn && isVisible(need.path, volume, firstLsn),
      );
      if (image !== undefined) {
        bases.set(need, image.firstLsn);
        return image.firstLsn;
      }
      return need.path.some((stretch) => stretch.volume !== volume) ? NO_LSN : null;
    };
    // A run without an image below the GC horizon needs nothing below it.
    let keepFrom = (this.#floor - 1) as Lsn;
    for (const need of this.#oldestOfRuns) keepFrom = Math.min(keepFrom, baseOf(need) ?? keepFrom) as Lsn;
    const pinned = new LsnSet(
      this.#pins.flatMap((need) => {
        const firstLsn = baseOf(need);
        return firstLsn === null ? [] : [{ firstLsn, lastLsn: need.lsn }];
      }),
    );
    return (entry) => {
      // An image already includes a bundle that ends at the image's LSN.
      const end = entry.isImage ? entry.lastLsn : entry.lastLsn - 1;
      return end < keepFrom && !pinned.overlaps(entry.firstLsn, end);
    };
  }
}

/**
 * Returns the LSN up to which the segment has every record that a reader could see. The rest of an unfinished large
 * commit does not count, because the part that has arrived may have left the disk too full to take it.
 */
function reachOf({ runs, pagesThrough }: Segment): Lsn {
  const run = runs[countLeading(runs, ({ firstLsn }) => firstLsn <= pagesThrough) - 1];
  const isInSpan = run?.lastCommitLsn !== undefined && run.lastCommitLsn <= pagesThrough;
  return isInSpan ? (Math.max(pagesThrough, run.lastLsn ?? NO_LSN) as Lsn) : pagesThrough;
}

function needOf({ runs, volume }: Segment, point: Pick<ReadPoint, 'run' | 'lsn'>): Need {
  return { path: visiblePath(runs, point.run, point.lsn, volume), lsn: point.lsn };
}

/** Returns each run's lowest read point at or above the GC horizon, for the runs that still have one. */
function oldestReadPoints(segment: Segment, floor: Lsn): Need[] {
  const { runs, volume } = segment;
  return runs
    .filter(
      ({ id, lastLsn }) =>
        lastLsn === null || isRetained(runs, { floor, pins: [] }, { volume, run: id, lsn: lastLsn }),
    )
    .map((run) => {
      const lowest = Math.max(floor, run.firstLsn - 1);
      return needOf(segment, { run: run.id, lsn: Math.min(lowest, run.lastLsn ?? lowest) as Lsn });
    });
}

/** Returns the end of the newest run below the GC horizon that a backtrack abandoned. */
function abandonedThrough(runs: readonly Run[], floor: Lsn): Lsn {
  const abandoned = runs.findLast(
    ({ lastLsn }, index) => lastLsn !== null && lastLsn < floor && runs[index + 1]?.parent?.lsn !== lastLsn,
  );
  return abandoned?.lastLsn ?? NO_LSN;
}

/** A union of inclusive ranges. */
class LsnSet {
  readonly #firstLsns: number[] = [];
  /** For each range, the highest end among it and those that start before it. */
  readonly #reaches: number[] = [];

  constructor(ranges: readonly Pick<VisibleStretch, 'firstLsn' | 'lastLsn'>[]) {
    for (const { firstLsn, lastLsn } of ranges.toSorted((a, b) => a.firstLsn - b.firstLsn)) {
      this.#firstLsns.push(firstLsn);
      this.#reaches.push(Math.max(lastLsn, this.#reaches.at(-1) ?? NO_LSN));
    }
  }

  /** Returns whether a range starts at or below `lastLsn`, and ends at or above `firstLsn`. */
  overlaps(firstLsn: number, lastLsn: number): boolean {
    const starting = countLeading(this.#firstLsns, (lsn) => lsn <= lastLsn);
    return (this.#reaches[starting - 1] ?? -1) >= firstLsn;
  }
}
