/**
 * Estimates how much of a segment's pages is live data, from the newest image of a few of them. Pages may be compressed or
 * empty, so their number says little. The rest of the segment's size is history.
 */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { type Coroutine, readRanges } from '../api/coroutine.ts';
import { BUNDLE, parsePageKey } from '../api/keys.ts';
import type { Segment } from '../segment/segment.ts';

const SAMPLED_PAGES = 64;
/** A page without an image among this many of its newest entries counts in full. */
const ENTRIES_PER_PAGE = 2;
/** Steps of this fraction spread evenly over any range, and follow no pattern of the database. */
const STRIDE = (Math.sqrt(5) - 1) / 2;

export function* sampleLiveSize({ keys, storedPages, firstPage, coalesced }: Segment): Coroutine<void> {
  const pages = storedPages.highest - firstPage + 1;
  const ranges = Array.from({ length: SAMPLED_PAGES }, (_, index) => {
    const page = (firstPage + Math.floor(((index * STRIDE) % 1) * pages)) as PageNumber;
    return {
      ...keys.pageEntries(page, NO_LSN, coalesced),
      reverse: true,
      limit: ENTRIES_PER_PAGE,
      isOutlineEnough: true,
    };
  });
  let bytes = 0;
  for (const entries of yield* readRanges(ranges)) {
    const image = entries.find(({ key }) => parsePageKey(key).kind !== BUNDLE);
    if (image !== undefined) bytes += image.omitted?.sizeBytes ?? image.value.length;
    else if (entries.length > 0) bytes += PAGE_SIZE_BYTES;
  }
  storedPages.noteSample(bytes / SAMPLED_PAGES);
}
