/**
 * A store that reads the value files of releases 0.5.0 to 0.7.0. Those could keep large page entries and log chunks
 * in append-only files, and only a pointer to each in LevelDB. Every new value stays in LevelDB.
 *
 * This file reads the values. value-index.ts keeps account of them, and collector.ts frees their space.
 */
import { KIB } from '../../../src/base/limits.ts';
import { type KvEntries, type KvEntry, type KvOp, type KvRange, kvEntries } from '../../../src/env/env.ts';
import { areVersions, KIND, restOf } from '../../core/api/keys.ts';
import type { FileStore } from '../encrypted-store.ts';
import { BlockFiles } from './block-files.ts';
import { Collector } from './collector.ts';
import type { Pointer } from './format.ts';
import { maySeparate, pointerOf, ValueIndex } from './value-index.ts';
import type { DiskThreads } from '../disk-isolation.ts';

interface SeparationOptions {
  /** Returns whether the directory's format allows value files. The store then notices even the loss of all. */
  readonly isEnabled: () => boolean;
  readonly threads?: DiskThreads;
}

/** No smaller chunk was written to a file. */
const LARGE_CHUNK_BYTES = 32 * KIB;
/** LevelDB counts only the pointers' bytes, so a range with a budget of bytes takes this many entries at a time. */
const ENTRIES_PER_QUERY = 512;
const NO_VALUE = new Uint8Array(0);

export class SeparatedStore implements FileStore {
  readonly values: ValueIndex;
  readonly collector: Collector;
  readonly #index: FileStore;

  private constructor(index: FileStore, files: BlockFiles) {
    this.#index = index;
    this.values = new ValueIndex(index, files);
    this.collector = new Collector(this.values);
  }

  static async open(
    index: FileStore,
    directory: string,
    options: SeparationOptions,
  ): Promise<SeparatedStore> {
    const files = await BlockFiles.open(directory, options.threads);
    const store = new SeparatedStore(index, files);
    if (options.isEnabled() || files.sizes.size > 0) await store.values.load();
    return store;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return (await this.getMany([key]))[0];
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const { removals } = this.values;
    const stored = await this.#index.getMany(keys);
    const pointers = stored.map((value, i) => pointerOf(keys[i] as Uint8Array, value));
    const found = await this.#read(
      pointers.filter((pointer) => pointer !== null),
      removals,
    );
    if (found === null) return this.getMany(keys);
    let next = 0;
    return stored.map((value, i) => (pointers[i] === null ? value : found[next++]));
  }

  async range(query: KvRange): Promise<KvEntries> {
    if (query.isKeysOnly === true) return this.#index.range(query);
    const { removals } = this.values;
    const { entries, pointers, hasEnded } = await this.#find(query);
    if (pointers.size === 0) return kvEntries(entries, hasEnded);
    if (query.versionBytes !== undefined) omitOlderVersions(entries, pointers, query.versionBytes);
    const found = await this.#read([...pointers.values()], removals);
    if (found === null) return this.range(query);
    let next = 0;
    for (const at of pointers.keys())
      entries[at] = { key: (entries[at] as KvEntry).key, value: found[next++] as Uint8Array };
    return kvEntries(entries, hasEnded);
  }

  batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    const replaced = this.values.files.sizes.size === 0 ? [] : ops.filter(mayFreeValue).map(({ key }) => key);
    return this.values.write(ops, replaced, options);
  }

  flush(): Promise<void> {
    return this.#index.flush();
  }

  reclaim(range: Pick<KvRange, 'gte' | 'lt'>): Promise<void> {
    return this.#index.reclaim(range);
  }

  async sizeBytes(): Promise<number> {
    let sizeBytes = await this.#index.sizeBytes();
    for (const fileBytes of this.values.files.sizes.values()) sizeBytes += fileBytes;
    return sizeBytes;
  }

  async close(): Promise<void> {
    await this.collector.stop();
    await this.values.close();
  }

  /** Reads the range from LevelDB. `pointers` has, by position, the entries whose values must be fetched. */
  async #find(
    query: KvRange,
  ): Promise<{ entries: KvEntry[]; pointers: Map<number, Pointer>; hasEnded: boolean }> {
    const { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY } = query;
    const hasBudget = Number.isFinite(enoughBytes) && this.values.files.sizes.size > 0;
    const entries: KvEntry[] = [];
    const pointers = new Map<number, Pointer>();
    let bytes = 0;
    let rest: KvRange | null = query;
    while (rest !== null && entries.length < limit && bytes < enoughBytes) {
      const most = Math.min(limit - entries.length, hasBudget ? ENTRIES_PER_QUERY : limit);
      const some = await this.#index.range({ ...rest, limit: most, enoughBytes: enoughBytes - bytes });
      for (const entry of some) {
        if (hasBudget && bytes >= enoughBytes) return { entries, pointers, hasEnded: false };
        const pointer = pointerOf(entry.key, entry.value);
        if (pointer !== null && pointer.label !== 0 && query.isLabelEnough === true) {
          entries.push(omitted(entry, pointer));
          continue;
        }
        if (pointer !== null) pointers.set(entries.length, pointer);
        entries.push(entry);
        bytes += pointer?.sizeBytes ?? entry.value.length;
      }
      rest = restOf(rest, some);
    }
    return { entries, pointers, hasEnded: rest === null };
  }

  /** Returns null if one of the files may have been deleted since the pointers were read. Its values have moved. */
  async #read(pointers: readonly Pointer[], removals: number): Promise<Uint8Array[] | null> {
    const { files } = this.values;
    const values = await this.values.read(pointers);
    if (removals !== this.values.removals && pointers.some(({ file }) => !files.sizes.has(file))) return null;
    return values;
  }
}

/** A replay of the journal overwrites chunks. Page entries are rarely overwritten, and too many to look up. */
function mayFreeValue(op: KvOp): boolean {
  if (op.type === 'del') return maySeparate(op.key);
  return op.key[0] === KIND.chunk && op.value.length >= LARGE_CHUNK_BYTES;
}

function omitted({ key }: KvEntry, { label, sizeBytes }: Pointer): KvEntry {
  return { key, value: NO_VALUE, omitted: { label, sizeBytes } };
}

/** Omits the entries that `KvRange.versionBytes` allows, and removes them from `pointers`. */
function omitOlderVersions(entries: KvEntry[], pointers: Map<number, Pointer>, versionBytes: number): void {
  let olderAt = -1;
  for (const [at, { label }] of pointers) {
    if (label === 0) continue;
    const older = entries[olderAt];
    if (older !== undefined && areVersions(older.key, (entries[at] as KvEntry).key, versionBytes)) {
      entries[olderAt] = omitted(older, pointers.get(olderAt) as Pointer);
      pointers.delete(olderAt);
    }
    olderAt = at;
  }
}
