/** A store that returns the result of a read only after the tables behind it are checked (unchecked-tables.ts). */
import type { KvEntry, KvOp, KvRange } from '../../../src/env/env.ts';
import type { FileStore } from '../encrypted-store.ts';
import type { UncheckedTables } from './unchecked-tables.ts';

export class ConfirmedStore implements FileStore {
  readonly #store: FileStore;
  readonly #tables: UncheckedTables;

  constructor(store: FileStore, tables: UncheckedTables) {
    this.#store = store;
    this.#tables = tables;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    const value = await this.#store.get(key);
    if (!this.#tables.isDone) await this.#tables.confirmKeys([key]);
    return value;
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const values = await this.#store.getMany(keys);
    if (!this.#tables.isDone) await this.#tables.confirmKeys(keys);
    return values;
  }

  async range(query: KvRange): Promise<KvEntry[]> {
    const entries = await this.#store.range(query);
    if (this.#tables.isDone) return entries;
    // A query that stops early says nothing about the keys after its last one, which may fill the whole store.
    const stoppedAt = hasStoppedEarly(query, entries) ? entries.at(-1)?.key : undefined;
    if (query.reverse === true) await this.#tables.confirmRange(stoppedAt ?? query.gte, query.lt);
    else await this.#tables.confirmRange(query.gte, stoppedAt ?? query.lt);
    return entries;
  }

  batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    return this.#store.batch(ops, options);
  }

  flush(): Promise<void> {
    return this.#store.flush();
  }

  reclaim(range: Pick<KvRange, 'gte' | 'lt'>): Promise<void> {
    return this.#store.reclaim(range);
  }

  sizeBytes(): Promise<number> {
    return this.#store.sizeBytes();
  }

  async close(): Promise<void> {
    await this.#store.close();
    await this.#tables.close();
  }
}

function hasStoppedEarly(
  { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY }: KvRange,
  entries: readonly KvEntry[],
): boolean {
  return entries.length >= limit || entries.reduce((sum, { value }) => sum + value.length, 0) >= enoughBytes;
}
