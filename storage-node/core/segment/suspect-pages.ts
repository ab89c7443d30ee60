/**
 * A segment's suspect pages, whose stored history may be incomplete: they were in a damaged table, or a read,
 * round or scrub found an error in them. They are neither read nor sent to peers until they have been copied
 * again (repair.ts). They are kept as intervals in the hard state, and each change returns the operations to
 * persist.
 *
 * Invariant: the intervals are ascending, disjoint and not adjacent. Beyond MAX_INTERVALS they are merged,
 * because suspecting too many pages is safer than suspecting too few.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import { packStrict, unpackStrict } from '../../../src/base/strict-msgpack.ts';
import type { PageNumber } from '../../../src/log/lsn.ts';
import type { DurableOp } from '../api/effects.ts';
import { LAST_PAGE } from '../api/keys.ts';
import type { SegmentHardStates } from './hard-state-ops.ts';

const MAX_INTERVALS = 512;

export interface PageInterval {
  readonly first: PageNumber;
  readonly last: PageNumber;
}

export class SuspectPages {
  /** Counts the repairs since the start. */
  repairs = 0;
  readonly #hardStates: Pick<SegmentHardStates, 'put'>;
  #list: PageInterval[] = [];

  constructor(hardStates: Pick<SegmentHardStates, 'put'>) {
    this.#hardStates = hardStates;
  }

  get isEmpty(): boolean {
    return this.#list.length === 0;
  }

  /** The lowest interval of suspect pages. */
  get lowest(): PageInterval | null {
    return this.#list[0] ?? null;
  }

  get intervals(): readonly PageInterval[] {
    return this.#list;
  }

  covers(page: PageNumber): boolean {
    return this.overlaps(page, page);
  }

  overlaps(first: number, last: number): boolean {
    return this.#list.some((interval) => interval.first <= last && first <= interval.last);
  }

  /** Marks pages first … last as suspect. */
  add(first: PageNumber, last: PageNumber): DurableOp[] {
    if (this.#list.some((interval) => interval.first <= first && last <= interval.last)) return [];
    const joined = this.#list.filter((interval) => interval.first <= last + 1 && first <= interval.last + 1);
    const apart = this.#list.filter((interval) => !joined.includes(interval));
    apart.push({
      first: Math.min(first, ...joined.map((interval) => interval.first)) as PageNumber,
      last: Math.max(last, ...joined.map((interval) => interval.last)) as PageNumber,
    });
    this.#list = apart.sort((a, b) => a.first - b.first);
    while (this.#list.length > MAX_INTERVALS) this.#joinNearest();
    return [this.#kept()];
  }

  /** Clears the suspicion on pages whose whole history has been copied and is durable. */
  settle(first: PageNumber, last: PageNumber): DurableOp {
    this.repairs += 1;
    this.#remove(first, last);
    return this.#kept();
  }

  /** Discards suspect pages outside first … last, which do not exist. The hard state may still list them. */
  keepTo(first: number, last: number): void {
    this.#remove(0 as PageNumber, (first - 1) as PageNumber);
    this.#remove((last + 1) as PageNumber, LAST_PAGE);
  }

  /** Clears all intervals, because all pages are about to be copied. */
  clear(): DurableOp[] {
    if (this.isEmpty) return [];
    this.#list = [];
    return [this.#kept()];
  }

  /** Adds the intervals from a hard-state value. Throws CORRUPT if it is malformed. */
  load(bytes: Uint8Array): void {
    const pages = unpackStrict(bytes);
    if (!Array.isArray(pages) || !pages.every((page) => Number.isSafeInteger(page))) throw malformed();
    for (let at = 0; at + 1 < pages.length; at += 2)
      this.add(pages[at] as PageNumber, pages[at + 1] as PageNumber);
  }

  #kept(): DurableOp {
    return this.#hardStates.put('doubts', packStrict(this.#list.flatMap(({ first, last }) => [first, last])));
  }

  #remove(first: PageNumber, last: PageNumber): void {
    this.#list = this.#list.flatMap((interval) => {
      if (interval.last < first || last < interval.first) return [interval];
      const rest: PageInterval[] = [];
      if (interval.first < first) rest.push({ first: interval.first, last: (first - 1) as PageNumber });
      if (last < interval.last) rest.push({ first: (last + 1) as PageNumber, last: interval.last });
      return rest;
    });
  }

  #joinNearest(): void {
    let nearest = 0;
    for (let i = 1; i + 1 < this.#list.length; i += 1) {
      if (this.#gapAfter(i) < this.#gapAfter(nearest)) nearest = i;
    }
    const [left, right] = [this.#list[nearest] as PageInterval, this.#list[nearest + 1] as PageInterval];
    this.#list.splice(nearest, 2, { first: left.first, last: right.last });
  }

  #gapAfter(index: number): number {
    return (this.#list[index + 1] as PageInterval).first - (this.#list[index] as PageInterval).last;
  }
}

function malformed(): TidemarkError {
  return new TidemarkError('CORRUPT', 'malformed hard state value for suspect pages');
}
