/**
 * Manages the data keys that encrypt a store's objects. Each is stored as `DATA-KEY_MASTER-KEY`, wrapped by
 * that master key. Rotating the master key rewraps these few keys and touches no other object.
 *
 * Invariants
 * 1. A data key is read back from the store before anything is encrypted with it.
 * 2. New objects use a data key created under the newest master key, so older master keys cannot decrypt
 *    them.
 * 3. Nothing is written unencrypted to a store that has data keys.
 */
import { randomBytes } from 'node:crypto';
import type { MasterKey, MasterKeys } from '../../../../src/adapters/encryption/master-keys.ts';
import { Vault } from '../../../../src/adapters/encryption/vault.ts';
import { TidemarkError, tryOr } from '../../../../src/base/errors.ts';
import type { ObjectStore } from '../../../../src/env/object-store.ts';
import { putChecked } from './put-checked.ts';

/** A data key's id is the id of the master key it was created under, followed by 8 random bytes. */
export const DATA_KEY_ID_BYTES = 16;
const FOLDER = 'v1/keys';
const NAME = /^([0-9a-f]{32})_([0-9a-f]{16})$/;

interface DataKey {
  readonly id: string;
  readonly vault: Vault;
}

interface Wrap {
  readonly id: string;
  readonly master: string;
}

export class DataKeys {
  readonly #store: ObjectStore;
  readonly #vaults = new Map<string, Vault>();
  #masters: MasterKeys | null;
  #current: DataKey | null = null;
  #preparing: Promise<void> | null = null;
  /** Runs before the store gets its first data key, and may reject to prevent that. */
  beforeFirstKey: () => Promise<void> = async () => {};

  constructor(store: ObjectStore, masters: MasterKeys | null) {
    this.#store = store;
    this.#masters = masters;
  }

  get masters(): MasterKeys | null {
    return this.#masters;
  }

  setMasters(masters: MasterKeys): void {
    this.#masters = masters;
  }

  /** Wraps every known data key with the newest master key, including keys that the store has lost. */
  prepare(): Promise<void> {
    this.#preparing ??= this.#prepare().finally(() => {
      this.#preparing = null;
    });
    return this.#preparing;
  }

  /** Returns the data key for new objects, or null if the backup is not encrypted. */
  async toWrite(): Promise<DataKey | null> {
    while (this.#masters !== null && !this.#current?.id.startsWith(this.#masters.newest.id))
      await this.prepare();
    return this.#current;
  }

  /** Returns the data key with this id. Rejects with WRONG_KEY. */
  async toRead(id: string): Promise<Vault> {
    const vault = await this.#unwrap(id);
    if (vault !== null) return vault;
    throw this.#wrongKey((await this.#wraps()).filter((wrap) => wrap.id === id));
  }

  /** Rejects as `beforeFirstKey` would, and writes nothing. */
  async checkFirstKey(): Promise<void> {
    if (this.#masters !== null && (await this.#wraps()).length === 0) await this.beforeFirstKey();
  }

  /** Rejects with WRONG_KEY if the store has data keys, and only for other master keys than this node's. */
  async refuseOtherMasters(): Promise<void> {
    const own = this.#masters?.ids;
    if (own === undefined) return;
    const wraps = await this.#wraps();
    if (wraps.length > 0 && !wraps.some(({ master }) => own.includes(master))) throw this.#wrongKey(wraps);
  }

  /** Deletes the keys wrapped by the `old` master keys. Rejects with IN_USE if one is still needed. */
  async retire(newest: string, old: readonly string[]): Promise<void> {
    if (this.#masters !== null) await this.prepare();
    const retired = (await this.#wraps()).filter(({ master }) => master !== newest && old.includes(master));
    for (const { id, master } of retired) {
      if ((await this.#unwrapBy({ id, master: newest })) !== null) continue;
      throw new TidemarkError('IN_USE', `the backup in ${this.#store.url} still needs master key ${master}`, {
        nextStep: `Configure both keys on the compute nodes, with ${newest} first, and retry.`,
      });
    }
    for (const wrap of retired) await this.#store.delete(keyOf(wrap));
  }

  async #prepare(): Promise<void> {
    const wraps = await this.#wraps();
    if (this.#masters === null) {
      if (wraps.length > 0) throw this.#wrongKey(wraps);
      return;
    }
    const { newest } = this.#masters;
    if (wraps.length === 0 && this.#vaults.size === 0) await this.beforeFirstKey();
    for (const { id } of wraps) await this.#unwrap(id);
    if (![...this.#vaults.keys()].some((id) => id.startsWith(newest.id)))
      this.#vaults.set(newest.id + randomBytes(DATA_KEY_ID_BYTES / 2).toString('hex'), Vault.create());
    for (const [id, vault] of this.#vaults) {
      await this.#wrap({ id, vault }, newest);
      if (id.startsWith(newest.id)) this.#current = { id, vault };
    }
  }

  async #wrap({ id, vault }: DataKey, master: MasterKey): Promise<void> {
    const wrap = { id, master: master.id };
    if ((await this.#unwrapBy(wrap)) === null)
      await putChecked(this.#store, keyOf(wrap), vault.wrapped(master));
  }

  async #unwrap(id: string): Promise<Vault | null> {
    for (const master of this.#masters?.ids ?? []) {
      const vault = this.#vaults.get(id) ?? (await this.#unwrapBy({ id, master }));
      if (vault === null) continue;
      this.#vaults.set(id, vault);
      return vault;
    }
    return null;
  }

  /** Unwraps the copy that is in the store now, bypassing the cache. */
  async #unwrapBy(wrap: Wrap): Promise<Vault | null> {
    const wrapped = await this.#store.get(keyOf(wrap));
    return tryOr(
      () => (wrapped === null || this.#masters === null ? null : Vault.unwrap(wrapped, this.#masters)),
      null,
    );
  }

  async #wraps(): Promise<readonly Wrap[]> {
    return (await this.#store.list(FOLDER)).objects.flatMap((name) => {
      const [, id, master] = NAME.exec(name) ?? [];
      return id === undefined || master === undefined ? [] : [{ id, master }];
    });
  }

  #wrongKey(wraps: readonly Wrap[]): TidemarkError {
    const what = `the backup in ${this.#store.url} is encrypted`;
    const given = this.#masters?.ids ?? [];
    const needed = [...new Set(wraps.map(({ master }) => master))].filter((id) => !given.includes(id));
    if (needed.length === 0) {
      return new TidemarkError('WRONG_KEY', `${what}, and its data key in ${FOLDER} is missing or damaged`, {
        nextStep: 'Restore that folder: a copy of a backup must include it.',
      });
    }
    return new TidemarkError(
      'WRONG_KEY',
      `${what} under master key ${needed.join(' or ')}; keys provided: ${given.join(', ') || 'none'}`,
      { nextStep: 'Provide that key with --encryption-key-file or --encryption-key-command.' },
    );
  }
}

function keyOf({ id, master }: Wrap): string {
  return `${FOLDER}/${id}_${master}`;
}
