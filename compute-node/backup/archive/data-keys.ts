/**
 * The keys that a store's objects are encrypted with. They lie in the store, as `DATA-KEY_MASTER-KEY`, wrapped
 * by that master key: a new master key wraps these few anew, and no other object is touched.
 *
 * Invariants
 * 1. A data key is read back from the store before anything is encrypted with it.
 * 2. New objects get a data key that was made under the newest master key: an older one opens none of them.
 * 3. Nothing is written in the clear to a store that has data keys.
 */
import { randomBytes } from 'node:crypto';
import type { MasterKey, MasterKeys } from '../../../src/adapters/encryption/master-keys.ts';
import { Vault } from '../../../src/adapters/encryption/vault.ts';
import { isTidemarkError, TidemarkError } from '../../../src/base/errors.ts';
import type { ObjectStore } from '../../../src/env/object-store.ts';
import { putChecked } from './put-checked.ts';

/** The id of the master key that it was made under, then as many random bytes. */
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

  /** Sees to it that the newest master key opens every data key that is known here, one that was lost too. */
  prepare(): Promise<void> {
    this.#preparing ??= this.#prepare().finally(() => {
      this.#preparing = null;
    });
    return this.#preparing;
  }

  /** null: nothing is encrypted. */
  async toWrite(): Promise<DataKey | null> {
    while (this.#masters !== null && !this.#current?.id.startsWith(this.#masters.newest.id))
      await this.prepare();
    return this.#current;
  }

  /** Rejects WRONG_KEY. */
  async toRead(id: string): Promise<Vault> {
    const vault = await this.#unwrap(id);
    if (vault !== null) return vault;
    throw this.#wrongKey((await this.#wraps()).filter((wrap) => wrap.id === id));
  }

  /** The `old` master keys open nothing here any more. Rejects IN_USE while something needs one of them. */
  async retire(newest: string, old: readonly string[]): Promise<void> {
    if (this.#masters !== null) await this.prepare();
    const retired = (await this.#wraps()).filter(({ master }) => master !== newest && old.includes(master));
    for (const { id, master } of retired) {
      if ((await this.#unwrapBy({ id, master: newest })) !== null) continue;
      throw new TidemarkError('IN_USE', `the backup in ${this.#store.url} still needs master key ${master}`, {
        nextStep: `Give the compute nodes both keys, ${newest} as the first, and try again.`,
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

  /** As it lies in the store now. */
  async #unwrapBy(wrap: Wrap): Promise<Vault | null> {
    const wrapped = await this.#store.get(keyOf(wrap));
    try {
      return wrapped === null || this.#masters === null ? null : Vault.unwrap(wrapped, this.#masters);
    } catch (error) {
      if (isTidemarkError(error)) return null;
      throw error;
    }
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
        nextStep: 'Bring that folder back: a copy of a backup must include it.',
      });
    }
    return new TidemarkError(
      'WRONG_KEY',
      `${what} under master key ${needed.join(' or ')}; given: ${given.join(', ') || 'none'}`,
      { nextStep: 'Give that key with --encryption-key-file or --encryption-key-command.' },
    );
  }
}

function keyOf({ id, master }: Wrap): string {
  return `${FOLDER}/${id}_${master}`;
}
