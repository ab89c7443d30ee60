/** A store that returns the result of a read only after the tables behind it are checked (unchecked-tables.ts). */
import type { KvEntries, KvOp, KvRange } from '../../../src/env/env.ts';
import type { FileStore } from '../encrypted-store.ts';
import type { LevelStore } from '../level-store.ts';
import type { UncheckedTables } from './unchecked-tables.ts';

export class ConfirmedStore implements FileStore {
  readonly #store: LevelStore;
  readonly #tables: UncheckedTables;

  constructor(store: LevelStore, tables: UncheckedTables) {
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

  async range(query: KvRange): Promise<KvEntries> {
    if (this.#tables.isDone) return this.#store.range(query);
    const { entries, reach } = await this.#store.rangeWithReach(query);
    await this.#tables.confirmRange(reach);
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
