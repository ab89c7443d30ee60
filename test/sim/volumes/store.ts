/** An in-memory store for very many small segments. It cannot crash, and a query must stay within one volume. */
import assert from 'node:assert/strict';
import type { KvEntries, KvRange } from '../../../src/env/env.ts';
import { takeRange } from '../../support/storage/memory-kv.ts';

/** Strings take much less memory than byte arrays, and sort like their bytes. */
interface Entry {
  readonly key: string;
  readonly value: string;
}

export class CompactStore {
  readonly #byVolume = new Map<string, readonly Entry[]>();
  readonly #others: readonly CompactStore[];

  /** An entry that one of the `others` has too is kept only once. */
  constructor(others: readonly CompactStore[]) {
    this.#others = others;
  }

  set(keyBytes: Uint8Array, valueBytes: Uint8Array | null): void {
    const key = textOf(keyBytes);
    const volume = volumeOf(key);
    const kept = this.#entriesOf(volume).filter((entry) => entry.key !== key);
    this.#byVolume.set(
      volume,
      kept.concat(valueBytes === null ? [] : this.#shared(volume, key, textOf(valueBytes))),
    );
  }

  query(range: KvRange): KvEntries {
    const [gte, lt] = [textOf(range.gte), textOf(range.lt)];
    assert.ok(this.#byVolume.size === 0 || (gte.includes('\0') && volumeOf(gte) === volumeOf(lt)));
    const within = this.#entriesOf(volumeOf(gte)).filter(({ key }) => key >= gte && key < lt);
    within.sort((a, b) => (a.key < b.key ? -1 : 1));
    return takeRange(range, within, ({ key, value }) => ({ key: bytesOf(key), value: bytesOf(value) }));
  }

  #entriesOf(volume: string): readonly Entry[] {
    return this.#byVolume.get(volume) ?? [];
  }

  #shared(volume: string, key: string, value: string): Entry {
    for (const other of this.#others) {
      const same = other.#entriesOf(volume).find((entry) => entry.key === key && entry.value === value);
      if (same !== undefined) return same;
    }
    return { key, value };
  }
}

function volumeOf(key: string): string {
  return key.slice(1, key.indexOf('\0'));
}

function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1');
}

function bytesOf(text: string): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(text, 'latin1');
  return new Uint8Array(buffer, byteOffset, length);
}
