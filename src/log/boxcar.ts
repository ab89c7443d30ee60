/** Groups records into boxcars, without modifying them. */
import type { Boxcar, RedoRecord } from './record.ts';

/**
 * Groups ascending records of one PG and birth epoch into boxcars, starting a new one at every gap in the
 * backlink chain.
 */
export function chainsOf(head: Omit<Boxcar, 'records'>, records: readonly RedoRecord[]): Boxcar[] {
  const chains: Boxcar[] = [];
  let start = 0;
  for (let i = 1; i <= records.length; i += 1) {
    const record = records[i];
    if (record !== undefined && record.prevLsn === records[i - 1]?.lsn) continue;
    chains.push({ ...head, records: records.slice(start, i) });
    start = i;
  }
  return records.length === 0 ? [] : chains;
}
