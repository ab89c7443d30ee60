/**
 * Buffers, in sending order, the closed boxcars of one PG that a segment may still need. A boxcar is
 * identified by its ordinal, counted from the opening. Running totals give the size of a range by
 * subtraction.
 */
import { assert } from '../../../src/base/assert.ts';
import { type Lsn, NO_LSN } from '../../../src/log/lsn.ts';
import type { AppendRequest } from '../../../src/messages/log.ts';

export interface ClosedBoxcar {
  readonly firstLsn: Lsn;
  readonly lastLsn: Lsn;
  readonly recordCount: number;
  /** The number of MTRs that end in this boxcar. */
  readonly commitCount: number;
  /** The request, encoded once for all six segments. It is sent with the then current `configVersion`. */
  readonly request: AppendRequest;
  readonly closedAtMs: number;
}

interface Slot {
  /** Null once it is released. */
  boxcar: ClosedBoxcar | null;
  readonly bytesBefore: number;
  readonly recordsBefore: number;
}

/** Released slots are removed from the array once this many have accumulated. */
const COMPACT_SLOTS = 256;

export class BoxcarBuffer {
  /** The last record that is no longer buffered. */
  releasedLsn: Lsn = NO_LSN;
  #slots: Slot[] = [];
  /** `#slotBase` is the ordinal of slots[0], and `#first` is that of the oldest unreleased boxcar. */
  #slotBase = 0;
  #first = 0;
  #totalBytes = 0;
  #totalRecords = 0;

  /** The ordinal of the oldest buffered boxcar. */
  get base(): number {
    return this.#first;
  }

  /** The ordinal that the next boxcar will get. */
  get end(): number {
    return this.#slotBase + this.#slots.length;
  }

  /** The total size of all boxcars ever pushed. */
  get pushedBytes(): number {
    return this.#totalBytes;
  }

  push(boxcar: ClosedBoxcar): void {
    this.#slots.push({ boxcar, bytesBefore: this.#totalBytes, recordsBefore: this.#totalRecords });
    this.#totalBytes += boxcar.request.boxcar.byteLength;
    this.#totalRecords += boxcar.recordCount;
  }

  at(ordinal: number): ClosedBoxcar {
    const boxcar = this.#slots[ordinal - this.#slotBase]?.boxcar ?? null;
    assert(boxcar !== null, `boxcar ${ordinal} is not buffered (${this.#first} to ${this.end})`);
    return boxcar;
  }

  /** Returns the size of the buffered boxcars in the range [from, to). */
  bytesBetween(from: number, to: number): number {
    return Math.max(0, this.#bytesBefore(to) - this.#bytesBefore(from));
  }

  recordsBetween(from: number, to: number): number {
    return Math.max(0, this.recordsBefore(to) - this.recordsBefore(from));
  }

  /** Releases all boxcars before `ordinal`. */
  releaseBefore(ordinal: number): void {
    assert(ordinal <= this.end, `cannot release boxcar ${ordinal}: only ${this.end} were closed`);
    if (ordinal <= this.#first) return;
    this.releasedLsn = this.at(ordinal - 1).lastLsn;
    for (; this.#first < ordinal; this.#first += 1) this.#slots[this.#first - this.#slotBase]!.boxcar = null;
    if (this.#first - this.#slotBase >= COMPACT_SLOTS || this.#first === this.end) {
      this.#slots.splice(0, this.#first - this.#slotBase);
      this.#slotBase = this.#first;
    }
  }

  #bytesBefore(ordinal: number): number {
    const at = Math.max(ordinal, this.#first);
    return this.#slots[at - this.#slotBase]?.bytesBefore ?? this.#totalBytes;
  }

  recordsBefore(ordinal: number): number {
    const at = Math.max(ordinal, this.#first);
    return this.#slots[at - this.#slotBase]?.recordsBefore ?? this.#totalRecords;
  }
}
