/** Caches the committed values of the registers with one key prefix that the cluster's first six nodes store. */
import type { Timers } from '../../../../src/env/env.ts';
import type { NodeId } from '../../../../src/log/lsn.ts';
import { type Packed, unpack } from './packed.ts';
import { coalesced, drain } from './refreshing.ts';
import { type MirrorOptions, RegisterMirror } from './register-mirror.ts';

export interface CacheOptions extends MirrorOptions {
  readonly members: readonly NodeId[];
  readonly timers: Timers;
}

/** The class takes and returns keys without their prefix. */
export class CachedRegisters<T> {
  /** Catches up with every value that was committed before the call. Rejects with NO_QUORUM. */
  readonly refresh: () => Promise<void> = coalesced(() => this.#refresh());
  readonly #options: CacheOptions;
  readonly #prefix: string;
  readonly #decode: (bytes: Uint8Array, key: string) => T | null;
  readonly #mirror: RegisterMirror;
  readonly #pending = new Set<string>();
  readonly #known = new Map<string, { readonly packed: Packed; readonly value: T | null }>();
  readonly #vacant = new Set<string>();
  readonly #listeners: ((key: string, value: T | null, before: T | null) => void)[] = [];
  #list: readonly T[] | null = null;

  /** `decode` returns null for a tombstone. */
  constructor(options: CacheOptions, prefix: string, decode: (bytes: Uint8Array, key: string) => T | null) {
    this.#options = options;
    this.#prefix = prefix;
    this.#decode = decode;
    this.#mirror = new RegisterMirror(options, { prefix, onChange: (key) => void this.#pending.add(key) });
  }

  /** The keys that hold a tombstone. */
  get vacant(): ReadonlySet<string> {
    return this.#vacant;
  }

  get(key: string): T | null {
    return this.#known.get(key)?.value ?? null;
  }

  /** Refreshes, and returns the values sorted by key. It returns the same array until one of them changes. */
  async list(): Promise<readonly T[]> {
    await this.refresh();
    this.#list ??= [...this.#known.keys()]
      .sort()
      .map((key) => this.get(key))
      .filter((value) => value !== null);
    return this.#list;
  }

  /** Calls `listener` whenever a refresh finds a register created, changed or removed. */
  onChange(listener: (key: string, value: T | null, before: T | null) => void): void {
    this.#listeners.push(listener);
  }

  async #refresh(): Promise<void> {
    const { members, timers } = this.#options;
    await this.#mirror.refresh(members);
    this.#mirror.requireQuorum(members);
    await drain(timers, this.#pending, async (key) =>
      this.#set(key.slice(this.#prefix.length), await this.#mirror.committed(key, members)),
    );
  }

  #set(key: string, packed: Packed | null): void {
    if (packed === (this.#known.get(key)?.packed ?? null)) return;
    const before = this.get(key);
    const value = packed === null ? null : this.#decode(unpack(packed), key);
    if (packed === null) this.#known.delete(key);
    else this.#known.set(key, { packed, value });
    if (packed !== null && value === null) this.#vacant.add(key);
    else this.#vacant.delete(key);
    if (value !== before) this.#list = null;
    for (const listener of this.#listeners) listener(key, value, before);
  }
}
