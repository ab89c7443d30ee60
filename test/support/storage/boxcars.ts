/** Splits and joins boxcars for tests. */
import { assert } from '../../../src/base/assert.ts';
import { recordSizeBytes } from '../../../src/log/codec.ts';
import { sameEpoch } from '../../../src/log/epoch.ts';
import type { Lsn } from '../../../src/log/lsn.ts';
import type { Boxcar, RedoRecord } from '../../../src/log/record.ts';

/** Returns the records with afterLsn < LSN ≤ throughLsn, or null if there are none. */
export function sliceBoxcar(boxcar: Boxcar, afterLsn: Lsn, throughLsn: Lsn): Boxcar | null {
  const from = countUpTo(boxcar.records, afterLsn);
  const to = countUpTo(boxcar.records, throughLsn);
  if (from >= to) return null;
  if (from === 0 && to === boxcar.records.length) return boxcar;
  return { ...boxcar, records: boxcar.records.slice(from, to) };
}

/** Splits a boxcar into parts of at most `maxBytes` (by recordSizeBytes), but at least one record each. */
export function splitBoxcar(boxcar: Boxcar, maxBytes: number): Boxcar[] {
  const pieces: Boxcar[] = [];
  let start = 0;
  let bytes = 0;
  for (const [index, record] of boxcar.records.entries()) {
    const size = recordSizeBytes(record);
    if (index > start && bytes + size > maxBytes) {
      pieces.push({ ...boxcar, records: boxcar.records.slice(start, index) });
      start = index;
      bytes = 0;
    }
    bytes += size;
  }
  pieces.push(start === 0 ? boxcar : { ...boxcar, records: boxcar.records.slice(start) });
  return pieces;
}

/**
 * Returns true if `next` directly continues `boxcar`: it has the same chain and birth epoch, and links back
 * to the last record of `boxcar`.
 */
export function followsOn(boxcar: Boxcar, next: Boxcar): boolean {
  return (
    boxcar.volume === next.volume &&
    boxcar.pg === next.pg &&
    sameEpoch(boxcar.birthEpoch, next.birthEpoch) &&
    firstRecord(next).prevLsn === lastRecord(boxcar).lsn
  );
}

export function concatBoxcars(boxcar: Boxcar, next: Boxcar): Boxcar {
  assert(followsOn(boxcar, next), 'boxcars are not consecutive');
  return { ...boxcar, records: [...boxcar.records, ...next.records] };
}

/** Counts the records with LSN ≤ `lsn`. The records must be in ascending order. */
function countUpTo(records: readonly RedoRecord[], lsn: Lsn): number {
  let low = 0;
  let high = records.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((records[middle] as RedoRecord).lsn <= lsn) low = middle + 1;
    else high = middle;
  }
  return low;
}

export function firstRecord(boxcar: Boxcar): RedoRecord {
  const record = boxcar.records[0];
  assert(record !== undefined, 'a boxcar must have at least one record');
  return record;
}

export function lastRecord(boxcar: Boxcar): RedoRecord {
  const record = boxcar.records[boxcar.records.length - 1];
  assert(record !== undefined, 'a boxcar must have at least one record');
  return record;
}
