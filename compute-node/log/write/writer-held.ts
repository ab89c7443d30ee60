/**
 * Holds the MTRs that need a PG which the committed manifest does not name yet, and all MTRs after them. They
 * already have LSNs, and are released whole and in order. If a later MTR were sent first, recovery could find
 * it without its predecessor.
 */
import { recordSizeBytes } from '../../../src/log/codec.ts';
import type { PgIndex } from '../../../src/log/lsn.ts';
import type { RedoRecord } from '../../../src/log/record.ts';

export interface PlacedRecord {
  readonly pg: PgIndex;
  readonly record: RedoRecord;
}

interface HeldMtr {
  readonly records: readonly PlacedRecord[];
  readonly highestPg: PgIndex;
}

export class HeldMtrs {
  #mtrs: HeldMtr[] = [];
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#mtrs.length === 0;
  }

  get sizeBytes(): number {
    return this.#bytes;
  }

  add(records: readonly PlacedRecord[], highestPg: PgIndex): void {
    this.#mtrs.push({ records, highestPg });
    for (const { record } of records) this.#bytes += recordSizeBytes(record);
  }

  /** Removes and returns the records of the leading MTRs that need only the first `pgCount` PGs. */
  release(pgCount: number): readonly PlacedRecord[] {
    const stays = this.#mtrs.findIndex((mtr) => mtr.highestPg >= pgCount);
    const released = stays === -1 ? this.#mtrs : this.#mtrs.slice(0, stays);
    this.#mtrs = stays === -1 ? [] : this.#mtrs.slice(stays);
    const records = released.flatMap((mtr) => mtr.records);
    for (const { record } of records) this.#bytes -= recordSizeBytes(record);
    return records;
  }
}
