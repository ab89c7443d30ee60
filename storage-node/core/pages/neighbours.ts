/**
 * Reads the history of adjacent pages together, as an import or a large commit produces them: one range over many
 * pages costs about as much as one over a single page.
 */
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import { type Coroutine, type Entries, readRange, together } from '../api/coroutine.ts';
import { parsePageKey, type SegmentKeys } from '../api/keys.ts';

/** The most pages looked up in one range. The query returns an image and a few more entries for each. */
const NEIGHBOURS = 64;
const MIN_NEIGHBOURS = 4;
/** Each query waits for the store's queued writes, so one group at a time would fall behind bulk writes. */
const GROUPS_AT_ONCE = 16;
/** The largest step between two pages of a group. The pages in between are read needlessly. */
const MAX_STEP = 2;
const ENTRIES_PER_NEIGHBOUR = 4;
/** A truncated range is continued if it covered this share of its pages. Longer histories are cheaper to read alone. */
const CONTINUE_FROM_SHARE = 1 / 4;

/**
 * Passes `take` all entries of a page whose keys are at or below `upToLsn`, oldest first, with only the size of an
 * image that is in a file. Returns the pages that need their own lookup instead, because they have no neighbours or a
 * long history.
 */
export function* readNeighbours(
  keys: SegmentKeys,
  pages: readonly PageNumber[],
  upToLsn: Lsn,
  take: (page: PageNumber, entries: Entries) => void,
): Coroutine<readonly PageNumber[]> {
  const alone: PageNumber[] = [];
  function* readGroup(all: readonly PageNumber[]): Coroutine<void> {
    const limit = all.length * ENTRIES_PER_NEIGHBOUR;
    let group = all;
    while (group.length >= MIN_NEIGHBOURS) {
      const [first, last] = [group[0], group.at(-1)] as [PageNumber, PageNumber];
      const entries = yield* readRange({ ...keys.pagesBetween(first, last), limit, isOutlineEnough: true });
      const byPage = new Map<PageNumber, Entries[number][]>(group.map((page) => [page, []]));
      let lastRead = first;
      for (const entry of entries) {
        const { page, lsn } = parsePageKey(entry.key);
        lastRead = page;
        if (lsn <= upToLsn) byPage.get(page)?.push(entry);
      }
      const whole = entries.hasEnded ? group : group.filter((page) => page < lastRead);
      for (const page of whole) take(page, byPage.get(page) ?? []);
      group = group.slice(whole.length);
      if (whole.length < byPage.size * CONTINUE_FROM_SHARE) break;
    }
    alone.push(...group);
  }
  const groups = groupsOf(pages);
  for (let at = 0; at < groups.length; at += GROUPS_AT_ONCE)
    yield* together(groups.slice(at, at + GROUPS_AT_ONCE).map(readGroup));
  return alone;
}

function groupsOf(pages: readonly PageNumber[]): readonly (readonly PageNumber[])[] {
  const groups: PageNumber[][] = [];
  for (const page of pages.toSorted((a, b) => a - b)) {
    const group = groups.at(-1);
    const before = group?.at(-1);
    const isNeighbour = before !== undefined && page - before <= MAX_STEP;
    if (group !== undefined && isNeighbour && group.length < NEIGHBOURS) group.push(page);
    else groups.push([page]);
  }
  return groups;
}
