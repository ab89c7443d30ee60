/** Adds up the segments of a storage node. */
import type { SegmentStatus, SegmentTotals, StatusReply } from './status.ts';

/** Returns the totals of a reply to a request with `onlyTotals`, and otherwise those of its list. */
export function totalsOf({ totals, segments }: StatusReply): SegmentTotals {
  return totals ?? addUp(segments);
}

export function addUp(segments: readonly SegmentStatus[]): SegmentTotals {
  const sum = (of: (segment: SegmentStatus) => number | boolean): number =>
    segments.reduce((total, segment) => total + Number(of(segment)), 0);
  return {
    segments: segments.length,
    quarantined: sum(({ quarantined }) => quarantined),
    hydrating: sum(({ isBase, hydrated }) => !isBase && !hydrated),
    notVoting: sum(({ isBase, quarantined, hydrated }) => !isBase && (quarantined || !hydrated)),
    pagesInDoubt: sum(({ pagesInDoubt }) => pagesInDoubt),
    uncoalescedRecords: sum(({ uncoalescedRecords }) => uncoalescedRecords),
  };
}

export function isUnhealthy({ isBase, quarantined, hydrated, pagesInDoubt }: SegmentStatus): boolean {
  return quarantined || (!isBase && !hydrated) || pagesInDoubt > 0;
}
