/**
 * A store that encrypts its values. Keys (kinds, volume ids, page numbers, LSNs) stay in plain text, because
 * range queries need their order. Each value is bound to its key.
 *
 * A value that cannot be decrypted is returned empty. No valid value is empty, so readers treat it as
 * damaged.
 */
import type { Encryptor } from '../../src/adapters/encryption/vault.ts';
import { type KvEntries, type KvEntry, type KvOp, type KvRange, kvEntries } from '../../src/env/env.ts';
import { restOf } from '../core/api/keys.ts';
import type { LevelStore } from './level-store.ts';

export type FileStore = Omit<
  LevelStore,
  | 'rangeWithReach'
  | 'rewriteTableAt'
  | 'compactDeleted'
  | 'deleteReplacedTables'
  | 'hasUnflushedDeletions'
  | 'tables'
>;

const DAMAGED = new Uint8Array(0);

export class EncryptedStore implements FileStore {
  readonly #store: FileStore;
  readonly #encryptor: Encryptor;

  constructor(store: FileStore, encryptor: Encryptor) {
    this.#store = store;
    this.#encryptor = encryptor;
  }

  async get(key: Uint8Array): Promise<Uint8Array | undefined> {
    return this.#opened(await this.#store.get(key), key);
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Uint8Array | undefined)[]> {
    const values = await this.#store.getMany(keys);
    return values.map((value, i) => this.#opened(value, keys[i]!));
  }

  /** `enoughBytes` counts plaintext. The store below counts ciphertext, so reaching it may take another query. */
  async range(query: KvRange): Promise<KvEntries> {
    if (query.isKeysOnly === true) return this.#store.range(query);
    const { limit = Number.POSITIVE_INFINITY, enoughBytes = Number.POSITIVE_INFINITY } = query;
    const entries: KvEntry[] = [];
    let bytes = 0;
    let rest: KvRange | null = query;
    while (rest !== null && entries.length < limit && bytes < enoughBytes) {
      const some = await this.#store.range({
        ...rest,
        limit: limit - entries.length,
        enoughBytes: enoughBytes - bytes,
      });
      for (const { key, value: stored } of some) {
        const value = this.#encryptor.decrypt(stored, key) ?? DAMAGED;
        entries.push({ key, value });
        bytes += value.length;
      }
      rest = restOf(rest, some);
    }
    return kvEntries(entries, rest === null);
  }

  batch(ops: readonly KvOp[], options: { readonly sync: boolean }): Promise<void> {
    const encrypted = ops.map((op) =>
      op.type === 'put' ? { ...op, value: this.#encryptor.encrypt(op.value, op.key) } : op,
    );
    return this.#store.batch(encrypted, options);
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

  close(): Promise<void> {
    return this.#store.close();
  }

  #opened(value: Uint8Array | undefined, key: Uint8Array): Uint8Array | undefined {
    return value === undefined ? undefined : (this.#encryptor.decrypt(value, key) ?? DAMAGED);
  }
}
