/**
 * A map that moves to scratch files when its pool has no memory left. It yields its entries in the order in which
 * they were last set, and must not change during an iteration.
 */
import { HashIndex, hashOf } from './hash-index.ts';
import { RecordFile } from './record-file.ts';
import { memoryOf, type Spillable, type SpillPool, type Storable } from './spill-pool.ts';

type Entry<T> = readonly [key: string, value: T];

export class SpillMap<T extends Storable> implements Spillable, Iterable<Entry<T> | null> {
  readonly #pool: SpillPool;
  #entries: Map<string, T> | FileMap<T> = new Map();

  constructor(pool: SpillPool) {
    this.#pool = pool;
  }

  get size(): number {
    return this.#entries.size;
  }

  get(key: string): T | undefined {
    return this.#entries.get(key);
  }

  /** Returns the value that the key had before. */
  set(key: string, value: T): T | undefined {
    const replaced = this.take(key);
    const entries = this.#entries;
    if (entries instanceof FileMap) entries.add(key, value);
    else {
      entries.set(key, value);
      this.#pool.count(this, memoryOf([key, value]));
    }
    return replaced;
  }

  /** Removes an entry, and returns its value. */
  take(key: string): T | undefined {
    const entries = this.#entries;
    if (entries instanceof FileMap) return entries.take(key);
    const value = entries.get(key);
    if (value === undefined) return undefined;
    entries.delete(key);
    this.#pool.count(this, -memoryOf([key, value]));
    return value;
  }

  /** Yields null for each entry that a file still has after its removal, so the caller can pause among those too. */
  [Symbol.iterator](): Iterator<Entry<T> | null> {
    return this.#entries.entries();
  }

  spill(): void {
    const entries = this.#entries;
    if (entries instanceof FileMap) return;
    const file = new FileMap<T>(this.#pool);
    this.#entries = file;
    for (const [key, value] of entries) file.add(key, value);
  }

  /** Frees the memory and the files, which leaves an empty map. */
  close(): void {
    if (this.#entries instanceof FileMap) this.#entries.close();
    this.#entries = new Map();
    this.#pool.release(this);
  }
}

/** The records have every entry that was ever added, and the index has those that were not taken since. */
class FileMap<T extends Storable> {
  size = 0;
  readonly #records: RecordFile<Entry<T>>;
  readonly #index: HashIndex;
  #hasTaken = false;

  constructor(pool: SpillPool) {
    this.#records = new RecordFile(pool.scratch);
    try {
      this.#index = new HashIndex(pool);
    } catch (error) {
      this.#records.close();
      throw error;
    }
  }

  get(key: string): T | undefined {
    return this.#find(key, hashOf(key))?.value;
  }

  /** The map must not have the key. */
  add(key: string, value: T): void {
    this.#index.add(hashOf(key), this.#records.append([key, value]));
    this.size += 1;
  }

  take(key: string): T | undefined {
    const hash = hashOf(key);
    const found = this.#find(key, hash);
    if (found === null) return undefined;
    this.#index.remove(hash, found.offset);
    this.size -= 1;
    this.#hasTaken = true;
    return found.value;
  }

  *entries(): Generator<Entry<T> | null> {
    for (const [offset, entry] of this.#records.records())
      yield !this.#hasTaken || this.#index.offsetsOf(hashOf(entry[0])).includes(offset) ? entry : null;
  }

  close(): void {
    this.#records.close();
    this.#index.close();
  }

  #find(key: string, hash: number): { readonly offset: number; readonly value: T } | null {
    for (const offset of this.#index.offsetsOf(hash)) {
      const [stored, value] = this.#records.at(offset);
      if (stored === key) return { offset, value };
    }
    return null;
  }
}
