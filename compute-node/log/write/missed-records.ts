/**
 * Counts a segment's progress through records that have left the writer's buffer before it had them. Their LSNs do not
 * say how many they are, because the volume's other PGs use the LSNs in between.
 */
import type { Lsn } from '../../../src/log/lsn.ts';

/** A count is too low by about the missed records divided by half this number, at most. */
const MAX_MARKS = 512;

export class MissedRecords {
  /** Each mark has the number of the PG's records up to its LSN. */
  #marks: { readonly lsn: Lsn; readonly records: number }[] = [];
  /** The least number of records between two marks. */
  #stride = 1;

  note(lsn: Lsn, records: number): void {
    if (records - (this.#marks.at(-1)?.records ?? -this.#stride) < this.#stride) return;
    this.#marks.push({ lsn, records });
    if (this.#marks.length <= MAX_MARKS) return;
    this.#marks = this.#marks.filter((_, at) => at % 2 === 0);
    this.#stride = Math.ceil((records - (this.#marks[0]?.records ?? 0)) / this.#marks.length);
  }

  /** Returns how many records a segment with this SCL is known to have, or 0. */
  heldAt(scl: Lsn): number {
    return this.#marks.findLast(({ lsn }) => lsn <= scl)?.records ?? 0;
  }
}
