/**
 * Reads a range from LevelDB, whole or not at all.
 *
 * LevelDB's iterator skips a table that it cannot read, and only notes the error. classic-level looks at that note
 * only when the native iterator ends. A range that stops early must therefore make it end too.
 */
import type { Iterator, Level } from 'level';
import { KIB } from '../../src/base/limits.ts';
import { type KvEntries, type KvEntry, type KvRange, kvEntries } from '../../src/env/env.ts';
import { SHARED_THREADS } from './disk-isolation.ts';

/** How much a range query fetches from LevelDB at a time. */
const RANGE_CHUNK_BYTES = 256 * KIB;
/** An iterator reserves 64 bytes for each entry of a fetch, and keeps them until a full garbage collection. */
const ENTRIES_PER_FETCH = 256;
/** A smaller fetch is left to the garbage collector, because releasing it costs another one. */
const RELEASE_FROM_BYTES = 32 * KIB;
/** The native iterator counts in 32 bits. */
const MAX_NATIVE_LIMIT = 2 ** 31 - 1;
const NO_VALUE = new Uint8Array(0);

export type Db = Level<Uint8Array, Uint8Array>;
type Pair = readonly [key: Uint8Array, value: Uint8Array];

/**
 * `nextv` would handle the limit and an abort by itself, without asking the native iterator as `_nextv` does. `level`
 * does not know that such a fetch is running, so the caller must not close the database during a range.
 */
type NativeIterator = Iterator<Db, Uint8Array, Uint8Array> & {
  _nextv(count: number): Promise<readonly Pair[]>;
};

/** Only the fetches wait for `limitRead`, so the result shows the store as it was at the call. */
export async function readRange(
  db: Db,
  query: KvRange,
  snapshot?: ReturnType<Db['snapshot']>,
  limitRead = SHARED_THREADS.limitRead,
): Promise<KvEntries> {
  const { gte, lt, reverse = false, isKeysOnly = false, enoughBytes = Number.POSITIVE_INFINITY } = query;
  const limit = Math.min(query.limit ?? MAX_NATIVE_LIMIT, MAX_NATIVE_LIMIT);
  const stop = Number.isFinite(enoughBytes) ? new AbortController() : null;
  const iterator = db.iterator({
    gte,
    lt,
    reverse,
    limit,
    snapshot,
    values: !isKeysOnly,
    signal: stop?.signal,
    highWaterMarkBytes: RANGE_CHUNK_BYTES,
  }) as NativeIterator;
  const entries: KvEntry[] = [];
  let bytes = 0;
  let lastFetch: readonly Pair[] = [];
  try {
    for (;;) {
      if (stop !== null && bytes >= enoughBytes) {
        await endEarly(iterator, stop, lastFetch);
        return kvEntries(entries, false);
      }
      // Asking for one entry beyond the limit ends the iterator within the same fetch.
      const some = await limitRead(() =>
        iterator._nextv(Math.min(ENTRIES_PER_FETCH, limit - entries.length + 1)),
      );
      if (some.length === 0) break;
      lastFetch = some;
      for (const [key, value] of some) {
        entries.push({ key, value: isKeysOnly ? NO_VALUE : value });
        if (!isKeysOnly) bytes += value.length;
      }
    }
    if (!isKeysOnly) await releaseFetch(iterator, lastFetch);
    return kvEntries(entries, entries.length < limit);
  } finally {
    await iterator.close();
  }
}

/** An aborted iterator ends with its next fetch, which reports LevelDB's error in preference to the abort. */
async function endEarly(
  iterator: NativeIterator,
  stop: AbortController,
  fetched: readonly Pair[],
): Promise<void> {
  stop.abort(null);
  try {
    await iterator._nextv(1);
    // The iterator had already ended, and so still has its last fetch.
    await releaseFetch(iterator, fetched);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'LEVEL_ABORTED') throw error;
  }
}

/**
 * A closed iterator keeps a copy of its last fetch until a full garbage collection, and V8 does not account for it.
 * A scan would pile up hundreds of MiB. Fetching one entry again replaces that copy.
 */
async function releaseFetch(iterator: NativeIterator, fetched: readonly Pair[]): Promise<void> {
  const last = fetched.at(-1);
  const freedBytes = fetched.reduce((sum, pair) => (pair === last ? sum : sum + pair[1].length), 0);
  if (last === undefined || freedBytes < RELEASE_FROM_BYTES) return;
  iterator.seek(last[0]);
  await iterator._nextv(1);
}
