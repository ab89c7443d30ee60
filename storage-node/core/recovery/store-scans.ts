/** Reads the store at startup. One scan serves many segments, because a query costs far more than an entry. */
import { KIB, MIB } from '../../../src/base/limits.ts';
import type { KvEntry, KvRange } from '../../../src/env/env.ts';
import { type Coroutine, type Portion, readPortion } from '../api/coroutine.ts';
import { compareKeys } from '../api/keys.ts';
import type { Segment } from '../segment/segment.ts';

export const ENTRIES_PER_QUERY = 256;
const QUERY_BYTES = 4 * MIB;
/** This many segments are loaded together, which bounds the entries and queries in flight. */
const SEGMENTS_PER_BATCH = 128;
/** Passing the keys of this much log costs less than a query, even if each chunk is one small commit. */
const SMALL_LOG_BYTES = 4 * KIB;

/** Divides the segments into batches whose keys are adjacent and in order. */
export function* batchesOf(segments: Iterable<Segment>): Generator<readonly Segment[]> {
  const sorted = [...segments].sort((a, b) =>
    a.volume === b.volume ? a.pg - b.pg : a.volume < b.volume ? -1 : 1,
  );
  for (let at = 0; at < sorted.length; at += SEGMENTS_PER_BATCH)
    yield sorted.slice(at, at + SEGMENTS_PER_BATCH);
}

/** Returns the entries of each of these ascending ranges. It also reads, and skips, what lies between them. */
export function* readAdjacent(
  ranges: readonly KvRange[],
  isKeysOnly = false,
): Coroutine<readonly (readonly KvEntry[])[]> {
  const [first, last] = [ranges[0], ranges.at(-1)];
  if (first === undefined || last === undefined) return [];
  const found = ranges.map((): KvEntry[] => []);
  let at = 0;
  yield* forEachEntry({ gte: first.gte, lt: last.lt, isKeysOnly }, (key, value) => {
    while (at < ranges.length - 1 && compareKeys(key, ranges[at]!.lt) >= 0) at += 1;
    if (compareKeys(key, ranges[at]!.gte) >= 0) found[at]!.push({ key, value });
  });
  return found;
}

/** Returns those segments of a batch that may have chunks above their coalesced LSN. */
export function* withBacklog(batch: readonly Segment[]): Coroutine<readonly Segment[]> {
  const logBytes = batch.reduce((sum, { log }) => sum + log.bytes, 0);
  if (batch.length < 2 || logBytes > batch.length * SMALL_LOG_BYTES) return batch;
  const ranges = batch.map(({ keys, coalesced }) => keys.chunksAfter(coalesced));
  const found = yield* readAdjacent(ranges, true);
  return batch.filter((_, at) => found[at]!.length > 0);
}

export function* forEachEntry(
  range: KvRange,
  visit: (key: Uint8Array, value: Uint8Array) => void,
): Coroutine<void> {
  let rest: KvRange | null = range;
  while (rest !== null) {
    const portion: Portion = yield* readPortion(rest, ENTRIES_PER_QUERY, QUERY_BYTES);
    for (const { key, value } of portion.entries) visit(key, value);
    rest = portion.rest;
  }
}
