/**
 * The store: LevelDB (classic-level, through `level`) behind the KvStore port. The home of the log and of
 * page versions; what is acknowledged lives in the journal until the store has it in its tables (`flush`).
 *
 * Bounds keep a storage node small: LevelDB maps its table files into memory, and what of them was read
 * counts as resident.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { Level } from 'level';
import { fileError } from '../../src/adapters/file-trouble.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { KIB, MIB } from '../../src/base/limits.ts';
import type { KvEntry, KvOp, KvRange, KvStore } from '../../src/env/env.ts';
import { makeDirectory, sync } from '../../src/adapters/durable-files.ts';
import { finishSyncs } from './system-syncs.ts';

export interface LevelStoreOptions {
  /** Uncompressed blocks kept in memory. */
  readonly cacheBytes?: number;
  /** Memory table; twice that while one is being flushed. */
  readonly writeBufferBytes?: number;
  /** Blocks of tables are, where that makes them smaller. */
  readonly isCompressed?: boolean;
}

const DEFAULTS = { cacheBytes: 4 * MIB, writeBufferBytes: 4 * MIB, isCompressed: true };
/** The fewest that LevelDB takes: it keeps ten for itself, and 64 tables open and mapped, of 2 MiB each. */
const MAX_OPEN_FILES = 74;
/** How much a range query fetches from LevelDB at a time. */
const RANGE_CHUNK_BYTES = 256 * KIB;
const ENTRIES_PER_FETCH = 1_000;
/** On average in a batch. */
const LARGE_VALUE_BYTES = 1 * KIB;
/** A key no other key is near: compacting just it flushes the memory table and rewrites nothing. */
const NOWHERE = Uint8Array.of(0xff, 0xff, 0xff, 0xff);

type Db = Level<Uint8Array, Uint8Array>;

const NO_VALUE = new Uint8Array(0);

export class LevelStore implements KvStore {
  readonly #directory: string;
  readonly #db: Db;
  /** Of those written last. */
  #lastKey: Uint8Array = new Uint8Array(0);

  private constructor(directory: string, db: Db) {
    this.#directory = directory;
    this.#db = db;
  }

  /**
   * Rejects IN_USE, CORRUPT or IO_ERROR. What it shows then is durable: LevelDB writes the log it recovers
   * into a synced table.
   */
  static async open(directory: string, options: LevelStoreOptions = {}): Promise<LevelStore> {
    const { cacheBytes, writeBufferBytes, isCompressed } = { ...DEFAULTS, ...options };
    // First: LevelDB begins to open by itself as soon as its object is made.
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
      // Which MANIFEST counts says CURRENT, and LevelDB leaves its renaming unsynced.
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

  range({
    gte,
    lt,
    isKeysOnly = false,
    reverse = false,
    limit = Number.POSITIVE_INFINITY,
    enoughBytes = Number.POSITIVE_INFINITY,
  }: KvRange): Promise<KvEntry[]> {
    return this.#run('reading', async () => {
      const options = { gte, lt, reverse, limit: Number.isFinite(limit) ? limit : -1 };
      if (isKeysOnly) {
        const keys = await this.#db.keys(options).all();
        return keys.map((key) => ({ key, value: NO_VALUE }));
      }
      const iterator = this.#db.iterator({ ...options, highWaterMarkBytes: RANGE_CHUNK_BYTES });
      const entries: KvEntry[] = [];
      let bytes = 0;
      try {
        while (entries.length < limit && bytes < enoughBytes) {
          const some = await iterator.nextv(ENTRIES_PER_FETCH);
          if (some.length === 0) break;
          for (const [key, value] of some) {
            entries.push({ key, value });
            bytes += value.length;
          }
        }
      } finally {
        await iterator.close();
      }
      return entries;
    });
  }

  batch(ops: readonly KvOp[], { sync }: { readonly sync: boolean }): Promise<void> {
    this.#lastKey = ops.at(-1)?.key ?? this.#lastKey;
    return this.#run('writing', () => {
      // A chained batch keeps its bytes until it is collected, and V8 does not know of them.
      if (hasLargeValues(ops)) return this.#db.batch([...ops], { sync });
      // The array form clones every operation and is read property by property (5.5 µs for each against 0.8).
      const batch = this.#db.batch();
      for (const op of ops) {
        if (op.type === 'put') batch.put(op.key, op.value);
        else batch.del(op.key);
      }
      return batch.write({ sync });
    });
  }

  /**
   * All that was written so far is in tables, synced, when this returns; the write-ahead log is not needed
   * for it any more.
   */
  flush(): Promise<void> {
    return this.#run('flushing', async () => {
      await compact(this.#db, NOWHERE, NOWHERE);
      // A failed flush is reported by the next write only. It is one beside the last: LevelDB merges tables
      // that reach over each other, and one key far off would make all of them do so.
      const probe = new Uint8Array(this.#lastKey.length + 1);
      probe.set(this.#lastKey);
      await this.#db.batch([{ type: 'del', key: probe }], { sync: true });
      await finishSyncs(this.#directory);
    });
  }

  /** Gives the space of what was deleted in the range back to the disk. */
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
    return new TidemarkError('IN_USE', `another process uses the data directory of ${directory}`, {
      cause,
      nextStep: 'Stop that process, or give this storage node a data directory of its own (--data DIR).',
    });
  }
  return storeError('cannot open the store', directory, cause);
}

function storeError(message: string, directory: string, cause: unknown): TidemarkError {
  if (codeOf(cause) === 'LEVEL_CORRUPTION') {
    return new TidemarkError('CORRUPT', `${message} (${directory}): ${(cause as Error).message}`, {
      cause,
      nextStep:
        'The disk has lost or changed data: check it. The other storage nodes hold copies of everything here.',
    });
  }
  return fileError(message, directory, cause);
}

function codeOf(error: unknown): unknown {
  return (error as { readonly code?: unknown } | null)?.code;
}
