/**
 * Buffers a cursor's entries until the client fetches them. Large sets of rows are kept as bytes with end
 * offsets. As strings they would survive several garbage collections and then fill the heap with garbage.
 */
import { LongText, type Text } from './long-text.ts';

export interface WaitingEntries<T> {
  /** The number of entries that remain. */
  readonly count: number;
  readonly length: number;
  /** Removes and returns at least one entry and at most `maxCount`. */
  take(maxCount: number): readonly T[];
}

export class ListedEntries<T extends { readonly length: number }> implements WaitingEntries<T> {
  readonly #entries: readonly T[];
  #taken = 0;
  #length: number;

  constructor(entries: readonly T[]) {
    this.#entries = entries;
    this.#length = entries.reduce((sum, { length }) => sum + length, 0);
  }

  get count(): number {
    return this.#entries.length - this.#taken;
  }

  get length(): number {
    return this.#length;
  }

  take(maxCount: number): readonly T[] {
    const taken = this.#entries.slice(this.#taken, this.#taken + maxCount);
    this.#taken += taken.length;
    for (const { length } of taken) this.#length -= length;
    return taken;
  }
}

/** Holds JSON entries as bytes. `take` returns several entries as one comma-separated text. */
export class PackedEntries implements WaitingEntries<Text> {
  readonly #bytes: Buffer;
  /** The end offset of each entry, excluding the comma after it. */
  readonly #ends: readonly number[];
  #taken = 0;

  constructor(entries: readonly string[]) {
    const all = entries.join(',');
    this.#bytes = Buffer.from(all);
    const isAscii = this.#bytes.length === all.length;
    let end = -1;
    this.#ends = entries.map((entry) => {
      end += 1 + (isAscii ? entry.length : Buffer.byteLength(entry));
      return end;
    });
  }

  get count(): number {
    return this.#ends.length - this.#taken;
  }

  get length(): number {
    return Math.max(0, this.#bytes.length - this.#start);
  }

  take(maxCount: number): readonly Text[] {
    const start = this.#start;
    this.#taken = Math.min(this.#taken + maxCount, this.#ends.length);
    const piece = this.#bytes.subarray(start, this.#ends[this.#taken - 1]);
    return [new LongText([piece], piece.length)];
  }

  get #start(): number {
    return this.#taken === 0 ? 0 : this.#ends[this.#taken - 1]! + 1;
  }
}
