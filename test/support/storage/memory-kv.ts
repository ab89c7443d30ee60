/**
 * An in-memory KvStore for tests, cores and the simulator. It is a sorted array, and copies all keys and
 * values.
 */
import {
  type KvEntries,
  type KvEntry,
  type KvOp,
  type KvRange,
  type KvStore,
  kvEntries,
} from '../../../src/env/env.ts';

/** Returns what a query takes of `keys`, which are all those of its range in ascending order. */
export function takeRange<Key>(
  query: KvRange,
  keys: readonly Key[],
  entryOf: (key: Key) => KvEntry,
): KvEntries {
  const { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY } = query;
  const entries: KvEntry[] = [];
  let bytes = 0;
  while (entries.length < limit && bytes < enoughBytes) {
    // Like LevelDB, this notices the end only when it looks for another entry.
    if (entries.length === keys.length) return kvEntries(entries, true);
    const entry = entryOf(keys.at(query.reverse === true ? -1 - entries.length : entries.length) as Key);
    entries.push(query.isKeysOnly === true ? { key: entry.key, value: new Uint8Array(0) } : entry);
    if (query.isKeysOnly !== true) bytes += entry.value.length;
  }
  return kvEntries(entries, false);
}

export class MemoryKv implements KvStore {
  #entries: KvEntry[] = [];
  #isOpen = true;

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.getNow(key);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    return keys.map((key) => this.getNow(key));
  }

  async range(query: KvRange): Promise<KvEntries> {
    return this.rangeNow(query);
  }

  async batch(ops: readonly KvOp[], _options: { readonly sync: boolean }): Promise<void> {
    this.batchNow(ops);
  }

  async close(): Promise<void> {
    this.#isOpen = false;
  }

  /** The `Now` methods are synchronous variants for drivers that run step by step. */
  getNow(key: Uint8Array): Uint8Array | undefined {
    this.#check();
    const { index, isHit } = this.#find(key);
    return isHit ? this.#entries[index]?.value.slice() : undefined;
  }

  rangeNow(query: KvRange): KvEntries {
    this.#check();
    const within = this.#entries.slice(this.#find(query.gte).index, this.#find(query.lt).index);
    return takeRange(query, within, ({ key, value }) => ({ key: key.slice(), value: value.slice() }));
  }

  batchNow(ops: readonly KvOp[]): void {
    this.#check();
    for (const op of ops) {
      const { index, isHit } = this.#find(op.key);
      if (op.type === 'del') this.#entries.splice(index, isHit ? 1 : 0);
      else this.#entries.splice(index, isHit ? 1 : 0, { key: op.key.slice(), value: op.value.slice() });
    }
  }

  /** Returns an independent copy of what a crash would leave now. */
  copy(): MemoryKv {
    const copy = new MemoryKv();
    copy.#entries = this.#entries.map(({ key, value }) => ({ key: key.slice(), value: value.slice() }));
    return copy;
  }

  get sizeBytes(): number {
    return this.#entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
  }

  #check(): void {
    if (!this.#isOpen) throw new Error('the store is closed');
  }

  #find(key: Uint8Array): { readonly index: number; readonly isHit: boolean } {
    let low = 0;
    let high = this.#entries.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const order = Buffer.compare(this.#entries[middle]!.key, key);
      if (order === 0) return { index: middle, isHit: true };
      if (order < 0) low = middle + 1;
      else high = middle;
    }
    return { index: low, isHit: false };
  }
}
