/**
 * Allocates space in the ring: it tracks where the next entry goes and which entries may not be overwritten
 * yet. It does no I/O.
 *
 * Invariants
 * 1. Live entries never overlap, and nothing is placed over one.
 * 2. An entry is contiguous. If the space at the end of the file is too short, it is skipped.
 */
import { assert } from '../../src/base/assert.ts';

export interface LiveEntry {
  readonly sequence: number;
  readonly sector: number;
  readonly sectors: number;
}

export class RingSpace {
  readonly sectors: number;
  /** The entries, oldest first. Those before index #first are released. */
  #live: LiveEntry[] = [];
  #first = 0;
  #head = 0;
  #liveSectors = 0;
  #newest: LiveEntry | undefined;

  constructor(sectors: number) {
    this.sectors = sectors;
  }

  /** Restores the entries that recovery found, oldest first. `head` is the sector after the newest one. */
  restore(live: readonly LiveEntry[], head: number): void {
    this.#live = [...live];
    this.#first = 0;
    this.#head = head >= this.sectors ? 0 : head;
    this.#liveSectors = live.reduce((sum, entry) => sum + entry.sectors, 0);
  }

  get liveSectors(): number {
    return this.#liveSectors;
  }

  /** Allocates a live entry and returns its first sector, or null if a live entry is in the way. */
  place(sequence: number, sectors: number): number | null {
    assert(
      sectors > 0 && sectors <= this.sectors,
      `an entry of ${sectors} sectors in a ring of ${this.sectors}`,
    );
    const sector = this.#find(sectors);
    if (sector === null) return null;
    this.#newest = { sequence, sector, sectors };
    this.#live.push(this.#newest);
    this.#liveSectors += sectors;
    this.#head = (sector + sectors) % this.sectors;
    return sector;
  }

  /** Entries up to `sequence` may be overwritten from now on. */
  release(sequence: number): void {
    let entry = this.#live[this.#first];
    while (entry !== undefined && entry.sequence <= sequence) {
      this.#liveSectors -= entry.sectors;
      this.#first += 1;
      entry = this.#live[this.#first];
    }
    if (this.#first > 1_024 && this.#first * 2 > this.#live.length) {
      this.#live = this.#live.slice(this.#first);
      this.#first = 0;
    }
  }

  /** Returns the runs of sectors in [from, to) outside the live entries and the entry that was placed last. */
  spentIn(from: number, to: number): readonly { readonly from: number; readonly to: number }[] {
    const kept = this.#live
      .slice(this.#first)
      .concat(this.#newest ?? [])
      .filter(({ sector, sectors }) => sector < to && sector + sectors > from)
      .sort((a, b) => a.sector - b.sector);
    return [from, ...kept.map(({ sector, sectors }) => sector + sectors)]
      .map((start, i) => ({ from: start, to: kept[i]?.sector ?? to }))
      .filter((run) => run.from < run.to);
  }

  #find(sectors: number): number | null {
    const tail = this.#live[this.#first]?.sector;
    if (tail === undefined) return this.#head + sectors <= this.sectors ? this.#head : 0;
    if (this.#head <= tail) return this.#head + sectors <= tail ? this.#head : null;
    if (this.#head + sectors <= this.sectors) return this.#head;
    return sectors <= tail ? 0 : null;
  }
}
