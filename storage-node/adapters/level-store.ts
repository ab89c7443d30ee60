/**
 * The store: LevelDB (classic-level, through `level`) behind the KvStore interface. It is the permanent home
 * of the log and of page versions. Acknowledged data stays in the journal until `flush` has put it into
 * tables.
 *
 * The limits here keep a node's memory small. LevelDB maps its table files into memory, and the parts that
 * were read count as resident.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { type Iterator, Level } from 'level';
import { fileError } from '../../src/adapters/file-errors.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { KIB, MIB } from '../../src/base/limits.ts';
import {
  type KvEntries,
  type KvEntry,
  type KvOp,
  type KvRange,
  type KvStore,
  kvEntries,
} from '../../src/env/env.ts';
import { makeDirectory, sync } from '../../src/adapters/durable-files.ts';
import { compareKeys } from '../core/api/keys.ts';
import { finishSyncs } from './system-syncs.ts';

export interface LevelStoreOptions {
  /** The size of the cache of uncompressed blocks. */
  readonly cacheBytes?: number;
  /** The size of the memtable. Twice as much memory is used during a flush. */
  readonly writeBufferBytes?: number;
  /** True to compress table blocks where that makes them smaller. */
  readonly isCompressed?: boolean;
}

/** The keys from `first` through `last`. Null stands for that end of the store. */
export interface Reach {
  readonly first: Uint8Array | null;
  readonly last: Uint8Array | null;
}

const DEFAULTS = { cacheBytes: 4 * MIB, writeBufferBytes: 4 * MIB, isCompressed: true };
/** This is LevelDB's minimum: ten files for itself and 64 open, mapped tables of 2 MiB each. */
const MAX_OPEN_FILES = 74;
/** How much a range query fetches from LevelDB at a time. */
const RANGE_CHUNK_BYTES = 256 * KIB;
/** An iterator reserves 64 bytes for each entry of a fetch, and keeps them until a full garbage collection. */
const ENTRIES_PER_FETCH = 256;
/** A smaller fetch is left to the garbage collector, because releasing it costs another one. */
const RELEASE_FROM_BYTES = 32 * KIB;
/** A batch has large values if they average more than this. */
const LARGE_VALUE_BYTES = 1 * KIB;
/** No other key is near this one, so compacting it flushes the memtable and rewrites nothing. */
const NOWHERE = Uint8Array.of(0xff, 0xff, 0xff, 0xff);

type Db = Level<Uint8Array, Uint8Array>;
type Pair = readonly [key: Uint8Array, value: Uint8Array];

const NO_VALUE = new Uint8Array(0);

export class LevelStore implements KvStore {
  readonly #directory: string;
  readonly #db: Db;
  /** The last key of the most recent batch. */
  #lastKey: Uint8Array = new Uint8Array(0);

  private constructor(directory: string, db: Db) {
    this.#directory = directory;
    this.#db = db;
  }

  /**
   * Opens the store, or rejects with IN_USE, CORRUPT or IO_ERROR. Its contents are then durable, because
   * LevelDB writes the log that it recovers into a synced table.
   */
  static async open(directory: string, options: LevelStoreOptions = {}): Promise<LevelStore> {
    const { cacheBytes, writeBufferBytes, isCompressed } = { ...DEFAULTS, ...options };
    // Create the directory first, because LevelDB starts opening as soon as its object is constructed.
    await makeDirectory(directory).catch((error: unknown) => {
      throw openError(directory, error);
    });
    const db: Db = new Level<Uint8Array, Uint8Array>(directory, {
      keyEncoding: 'view',
      valueEncoding: 'view',
      cacheSize: cacheBytes,
      writeBufferSize: writeBufferBytes,
      compression: isCompressed,
      maxOpenFiles: MAX_OPEN_FILES,
    });
    try {
      await db.open();
      // CURRENT names the valid MANIFEST, and LevelDB does not sync its rename.
      await sync(directory);
    } catch (error) {
      await db.close().catch(() => undefined);
      throw openError(directory, error);
    }
    return new LevelStore(directory, db);
  }

  get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#run('reading', () => this.#db.get(key));
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return this.#run('reading', () => this.#db.getMany([...keys]));
  }

  range(query: KvRange): Promise<KvEntries> {
    return this.#run('reading', () => readRange(this.#db, query));
  }

  /** Reads a range, and also returns the keys that LevelDB had to pass for it. */
  rangeWithReach(query: KvRange): Promise<{ readonly entries: KvEntries; readonly reach: Reach }> {
    return this.#run('reading', async () => {
      const snapshot = this.#db.snapshot();
      try {
        const entries = await readRange(this.#db, query, snapshot);
        // A query that stops early says nothing about the keys after its last one, which may fill the whole store.
        const keys = entries.hasEnded ? [] : entries.map(({ key }) => key);
        if (query.reverse !== true)
          return { entries, reach: { first: query.gte, last: keys.at(-1) ?? query.lt } };
        // A damaged key may be out of order.
        const [lowest = query.gte] = keys.sort(compareKeys);
        // A reverse query begins at the first key above its range and ends at the first key below what it returns.
        // Whole tables of deleted keys may lie on the way to either.
        const [[below], [above]] = await Promise.all([
          this.#db.keys({ lt: lowest, reverse: true, limit: 1, snapshot }).all(),
          this.#db.keys({ gte: query.lt, limit: 1, snapshot }).all(),
        ]);
        return { entries, reach: { first: below ?? null, last: above ?? null } };
      } finally {
        await snapshot.close();
      }
    });
  }

  batch(ops: readonly KvOp[], { sync }: { readonly sync: boolean }): Promise<void> {
    this.#lastKey = ops.at(-1)?.key ?? this.#lastKey;
    return this.#run('writing', () => {
      // A chained batch holds its bytes until it is garbage collected, and V8 does not account for them.
      if (hasLargeValues(ops)) return this.#db.batch([...ops], { sync });
      // The array form clones each operation and reads it property by property (5.5 µs each against 0.8).
      const batch = this.#db.batch();
      for (const op of ops) {
        if (op.type === 'put') batch.put(op.key, op.value);
        else batch.del(op.key);
      }
      return batch.write({ sync });
    });
  }

  /** Moves all writes so far into synced tables, so that they no longer depend on the write-ahead log. */
  flush(): Promise<void> {
    return this.#run('flushing', async () => {
      await compact(this.#db, NOWHERE, NOWHERE);
      // Only the next write reports a failed flush. Probe with a key next to the last one: LevelDB merges
      // overlapping tables, and a distant key would make all of them overlap.
      const probe = new Uint8Array(this.#lastKey.length + 1);
      probe.set(this.#lastKey);
      await this.#db.batch([{ type: 'del', key: probe }], { sync: true });
      await finishSyncs(this.#directory);
    });
  }

  /** Reclaims the disk space of the deleted entries in the range. */
  reclaim({ gte, lt }: Pick<KvRange, 'gte' | 'lt'>): Promise<void> {
    return this.#run('compacting', () => compact(this.#db, gte, lt));
  }

  async sizeBytes(): Promise<number> {
    let sizeBytes = 0;
    for (const name of await readdir(this.#directory)) {
      const file = await stat(join(this.#directory, name)).catch(() => null);
      sizeBytes += file?.size ?? 0;
    }
    return sizeBytes;
  }

  close(): Promise<void> {
    return this.#db.close();
  }

  async #run<Result>(what: string, work: () => Promise<Result>): Promise<Result> {
    try {
      return await work();
    } catch (cause) {
      throw storeError(`${what} the store failed`, this.#directory, cause);
    }
  }
}

async function readRange(db: Db, query: KvRange, snapshot?: ReturnType<Db['snapshot']>): Promise<KvEntries> {
  const { gte, lt, reverse = false } = query;
  const { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY } = query;
  if (query.isKeysOnly === true) {
    const keys = await db
      .keys({ gte, lt, reverse, snapshot, limit: Number.isFinite(limit) ? limit : -1 })
      .all();
    return kvEntries(
      keys.map((key) => ({ key, value: NO_VALUE })),
      keys.length < limit,
    );
  }
  const iterator = db.iterator({ gte, lt, reverse, snapshot, highWaterMarkBytes: RANGE_CHUNK_BYTES });
  const entries: KvEntry[] = [];
  let bytes = 0;
  let hasEnded = false;
  let lastFetch: readonly Pair[] = [];
  try {
    while (entries.length < limit && bytes < enoughBytes) {
      const some = await iterator.nextv(Math.min(ENTRIES_PER_FETCH, limit - entries.length));
      hasEnded = some.length === 0;
      if (hasEnded) break;
      lastFetch = some;
      for (const [key, value] of some) {
        entries.push({ key, value });
        bytes += value.length;
      }
    }
    await releaseFetch(iterator, lastFetch);
  } finally {
    await iterator.close();
  }
  return kvEntries(entries, hasEnded);
}

/**
 * A closed iterator keeps a copy of its last fetch until a full garbage collection, and V8 does not account for it.
 * A scan would pile up hundreds of MiB. Fetching one entry again replaces that copy.
 */
async function releaseFetch(
  iterator: Iterator<Db, Uint8Array, Uint8Array>,
  fetched: readonly Pair[],
): Promise<void> {
  const last = fetched.at(-1);
  const freedBytes = fetched.reduce((sum, pair) => (pair === last ? sum : sum + pair[1].length), 0);
  if (last === undefined || freedBytes < RELEASE_FROM_BYTES) return;
  iterator.seek(last[0]);
  await iterator.nextv(1);
}

function hasLargeValues(ops: readonly KvOp[]): boolean {
  let bytes = 0;
  for (const op of ops) if (op.type === 'put') bytes += op.value.length;
  return bytes > ops.length * LARGE_VALUE_BYTES;
}

function compact(db: Db, start: Uint8Array, end: Uint8Array): Promise<void> {
  const classic = db as unknown as { compactRange(start: Uint8Array, end: Uint8Array): Promise<void> };
  return classic.compactRange(start, end);
}

export function openError(directory: string, error: unknown): TidemarkError {
  const cause = (error as Error).cause ?? error;
  if (codeOf(cause) === 'LEVEL_LOCKED') {
    return new TidemarkError('IN_USE', `another process is using the data directory of ${directory}`, {
      cause,
      nextStep: 'Stop that process, or give this storage node its own data directory (--data DIR).',
    });
  }
  return storeError('cannot open the store', directory, cause);
}

function storeError(message: string, directory: string, cause: unknown): TidemarkError {
  if (codeOf(cause) === 'LEVEL_CORRUPTION') {
    return new TidemarkError('CORRUPT', `${message} (${directory}): ${(cause as Error).message}`, {
      cause,
      nextStep:
        'Check the disk: it has lost or corrupted data. The other storage nodes have copies of all data on this node.',
    });
  }
  return fileError(message, directory, cause);
}

function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown } | null)?.code;
}
