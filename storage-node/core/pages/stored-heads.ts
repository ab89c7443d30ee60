/**
 * Finds each page's stored head at the start of a round: its newest record and the length of the chain above
 * its newest image. A head is cached from an earlier round, known to be empty, or read from the store.
 */
import { isTidemarkError } from '../../../src/base/errors.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import { isVisible, visiblePath } from '../../../src/timeline/visibility.ts';
import { BUNDLE, parsePageKey } from '../api/keys.ts';
import { type Entries, type Coroutine, readRanges } from '../api/coroutine.ts';
import { RECORD_HEAD_BYTES } from '../api/rows.ts';
import type { PageHead } from '../segment/page-memory.ts';
import type { Segment } from '../segment/segment.ts';
import type { CoalesceEnv } from './coalesce-env.ts';
import { readNeighbours } from './neighbours.ts';

export const NO_HEAD: PageHead = {
  newestLsn: NO_LSN,
  chainRecords: 0,
  chainEntries: 0,
  sinceKeptBytes: 0,
  thinnableImageLsn: null,
};

/** Returns whether the page has no stored history, or one that a repair is going to replace. */
export function isNewPage({ storedPages, suspectPages }: Segment, page: PageNumber, upToLsn: Lsn): boolean {
  return (
    upToLsn === NO_LSN ||
    page > storedPages.highest ||
    suspectPages.covers(page) ||
    !storedPages.mayHold(page)
  );
}

/** Returns the stored head of each page. */
export function* findHeads(
  env: CoalesceEnv,
  segment: Segment,
  run: Run,
  pages: readonly PageNumber[],
  upToLsn: Lsn,
): Coroutine<Map<PageNumber, PageHead>> {
  const heads = new Map<PageNumber, PageHead>();
  const unknown: PageNumber[] = [];
  for (const page of pages) {
    const head = segment.chains.heads.get(page) ?? (isNewPage(segment, page, upToLsn) ? NO_HEAD : null);
    if (head === null) unknown.push(page);
    else heads.set(page, head);
  }
  const path = visiblePath(segment.manifest?.value.runs ?? [], run.id, upToLsn, segment.volume);
  const takeHead = (page: PageNumber, entries: Entries, isCutOff: boolean): void => {
    try {
      const head = headFrom(env, segment, path, entries, isCutOff, upToLsn);
      if (head !== null) heads.set(page, head);
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      // The repair copies the page's whole history and replaces whatever this round writes for it.
      env.markPagesSuspect(segment, page, page, error.message);
      heads.set(page, NO_HEAD);
    }
  };
  const takeWhole = (page: PageNumber, entries: Entries): void => takeHead(page, entries.toReversed(), false);
  yield* readNeighbours(segment.keys, unknown, upToLsn, takeWhole);
  const limit = env.limits.chainRecords + 1;
  for (const isOutlineEnough of [true, false]) {
    const alone = unknown.filter((page) => !heads.has(page));
    // Query in batches, because each range can return a full image.
    for (let at = 0; at < alone.length; at += limit) {
      const some = alone.slice(at, at + limit);
      const replies = yield* readRanges(
        some.map((page) => ({
          ...segment.keys.pageEntries(page, NO_LSN, upToLsn),
          reverse: true,
          limit,
          isOutlineEnough,
        })),
      );
      for (const [index, entries] of replies.entries())
        takeHead(some[index] as PageNumber, entries, !entries.hasEnded);
    }
  }
  return heads;
}

/**
 * Computes a head from `entries`, newest first. `isCutOff` means that older entries may exist. Returns null if it
 * needs an image that was omitted. An omitted image is permanent, so that is only one that is not visible.
 */
function headFrom(
  env: CoalesceEnv,
  segment: Segment,
  path: ReturnType<typeof visiblePath>,
  entries: Entries,
  isCutOff: boolean,
  upToLsn: Lsn,
): PageHead | null {
  let newestLsn = NO_LSN;
  let chainRecords = 0;
  let sinceKeptBytes = 0;
  for (const [index, { key, value, omitted }] of entries.entries()) {
    const { lsn, kind } = parsePageKey(key);
    if (kind === BUNDLE && omitted?.isRow === true) {
      newestLsn = Math.max(newestLsn, lsn) as Lsn;
      sinceKeptBytes += omitted.sizeBytes - RECORD_HEAD_BYTES;
      if (isVisible(path, segment.volume, lsn)) chainRecords += 1;
      continue;
    }
    if (kind === BUNDLE) {
      for (const record of env.values.decodeBundle(key, value).records.toReversed()) {
        if (record.lsn > upToLsn) continue;
        newestLsn = Math.max(newestLsn, record.lsn) as Lsn;
        sinceKeptBytes += record.body.length;
        if (isVisible(path, segment.volume, record.lsn)) chainRecords += 1;
      }
      continue;
    }
    if (omitted !== undefined) {
      if (!isVisible(path, segment.volume, lsn)) return null;
      newestLsn = Math.max(newestLsn, lsn) as Lsn;
      return { newestLsn, chainRecords, chainEntries: index, sinceKeptBytes, thinnableImageLsn: null };
    }
    const image = env.values.decodeImage(key, value);
    if (image.isRecord) newestLsn = Math.max(newestLsn, lsn) as Lsn;
    if (!isVisible(path, segment.volume, lsn)) continue;
    newestLsn = Math.max(newestLsn, lsn) as Lsn;
    const isThinnable = !image.isRecord && !image.isKept;
    return {
      newestLsn,
      chainRecords,
      chainEntries: index,
      sinceKeptBytes: sinceKeptBytes + image.sinceKeptBytes,
      thinnableImageLsn: isThinnable ? lsn : null,
    };
  }
  const chainEntries = entries.length;
  if (!isCutOff) return { newestLsn, chainRecords, chainEntries, sinceKeptBytes, thinnableImageLsn: null };
  // The chain length and the distance to the last kept image are unknown, so force an image, whether or not
  // the page is cached. If the count restarted each time, the page might never get one.
  return {
    newestLsn,
    chainRecords: Number.POSITIVE_INFINITY,
    chainEntries,
    sinceKeptBytes: env.limits.keptImageDeltaBytes,
    thinnableImageLsn: null,
  };
}
