/** Reads what background work needs to know of a page's entries, without the values that are in files. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { KvRange } from '../../../src/env/env.ts';
import { type Lsn, NO_LSN, type PageNumber } from '../../../src/log/lsn.ts';
import { type Coroutine, type Entries, type Portion, readPortion, together } from '../api/coroutine.ts';
import { BUNDLE, parsePageKey } from '../api/keys.ts';
import { isPermanent } from '../api/values.ts';
import type { Segment } from '../segment/segment.ts';
import type { CoalesceEnv } from './coalesce-env.ts';
import { readNeighbours } from './neighbours.ts';

/** Each query waits for the store, and the rest after a step grows with that wait. */
const PAGES_AT_ONCE = 8;

export type OutlineEnv = Pick<CoalesceEnv, 'values' | 'limits' | 'markPagesSuspect'>;

/** A page entry's key, LSN range and size, without its value. */
export interface EntryOutline {
  readonly key: Uint8Array;
  readonly firstLsn: Lsn;
  readonly lastLsn: Lsn;
  readonly sizeBytes: number;
  /** True for a row, whose space returns without a compaction. */
  readonly isRow: boolean;
  readonly isImage: boolean;
  /** True for a permanent image, which is never thinned out. Only such an image can replace history. */
  readonly isPermanent: boolean;
}

export function bytesOf(entries: readonly EntryOutline[]): number {
  return entries.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0);
}

/** Returns each page's entries up to `upToLsn`, oldest first. It leaves out suspect and damaged pages. */
export function* readOutlines(
  env: OutlineEnv,
  segment: Segment,
  pages: readonly PageNumber[],
  upToLsn: Lsn,
): Coroutine<ReadonlyMap<PageNumber, readonly EntryOutline[]>> {
  const { keys, suspectPages } = segment;
  const intact = pages.filter((page) => !suspectPages.covers(page));
  const outlines = new Map<PageNumber, EntryOutline[]>(intact.map((page) => [page, []]));
  const take = (page: PageNumber, entries: Entries): void => {
    try {
      outlines.get(page)?.push(...entries.map((entry) => outlineOf(env, entry)));
    } catch (error) {
      if (!isTidemarkError(error)) throw error;
      env.markPagesSuspect(segment, page, page, error.message);
      outlines.delete(page);
    }
  };
  function* readAlone(page: PageNumber): Coroutine<void> {
    let range: KvRange | null = { ...keys.pageEntries(page, NO_LSN, upToLsn), isOutlineEnough: true };
    while (range !== null) {
      const { entries, rest }: Portion = yield* readPortion(range, env.limits.collectBatch);
      take(page, entries);
      range = rest;
    }
  }
  const alone = yield* readNeighbours(keys, intact, upToLsn, take);
  for (let at = 0; at < alone.length; at += PAGES_AT_ONCE)
    yield* together(alone.slice(at, at + PAGES_AT_ONCE).map(readAlone));
  return outlines;
}

function outlineOf(env: OutlineEnv, { key, value, omitted }: Entries[number]): EntryOutline {
  const { lsn, kind } = parsePageKey(key);
  const sizeBytes = omitted?.sizeBytes ?? value.length;
  const isRow = omitted?.isRow === true;
  if (kind !== BUNDLE) {
    const isKept = omitted !== undefined || isPermanent(env.values.decodeImage(key, value));
    return { key, firstLsn: lsn, lastLsn: lsn, sizeBytes, isRow, isImage: true, isPermanent: isKept };
  }
  const lastLsn = isRow ? lsn : (env.values.decodeBundle(key, value).records.at(-1)?.lsn ?? lsn);
  return { key, firstLsn: lsn, lastLsn, sizeBytes, isRow, isImage: false, isPermanent: false };
}
