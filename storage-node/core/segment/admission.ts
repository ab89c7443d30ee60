/**
 * Admission is the single check for redo records from every source: appends, recovery appends, gossip, and
 * the store and journal at startup. A record exists only if its LSN lies in a run of the installed manifest
 * and its birth epoch is that run's epoch, so a record that a manifest cut can never return. An existing
 * record is new, already known, or in conflict with what the segment holds.
 *
 * This file checks only existence. The caller has already checked that the sender may write.
 */
import type { PackedBoxcar } from '../../../src/log/codec.ts';
import { sameEpoch } from '../../../src/log/epoch.ts';
import { type Lsn, type PgIndex, pgOfPage, type VolumeId } from '../../../src/log/lsn.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { runOf } from '../../../src/timeline/visibility.ts';
import type { HeldRecords, Piece } from './held-log.ts';

export type Admission =
  /** `isWhole` is true if the entire boxcar is one new piece, so its bytes can be stored as received. */
  | {
      readonly kind: 'admitted';
      readonly pieces: readonly Piece[];
      readonly isWhole: boolean;
      readonly cutCount: number;
    }
  | { readonly kind: 'foreign'; readonly reason: string }
  | { readonly kind: 'conflict'; readonly lsn: Lsn };

/**
 * Filters a boxcar: counts and skips cut records, drops known ones, and returns the rest as maximal pieces.
 * If one record conflicts, nothing in the boxcar is admitted.
 */
export function sift(
  boxcar: PackedBoxcar,
  place: { readonly volume: VolumeId; readonly pg: PgIndex },
  manifest: ManifestValue,
  held: HeldRecords,
): Admission {
  const { birthEpoch, records } = boxcar;
  if (boxcar.volume !== place.volume || boxcar.pg !== place.pg) {
    return {
      kind: 'foreign',
      reason: `records of ${boxcar.volume}/${boxcar.pg} do not belong to ${place.volume}/${place.pg}`,
    };
  }
  for (let i = 0; i < records.length; i += 1) {
    if (pgOfPage(records.pageAt(i), manifest.pgPages) !== place.pg)
      return { kind: 'foreign', reason: `page ${records.pageAt(i)} is not in protection group ${place.pg}` };
  }

  const areNew = held.isNext(records);
  const pieces: Piece[] = [];
  let openFrom = 0;
  let openRun: number | null = null;
  let cutCount = 0;
  const close = (end: number) => {
    if (openRun !== null) pieces.push({ birthEpoch, records: records.slice(openFrom, end) });
    openRun = null;
  };
  for (let i = 0; i < records.length; i += 1) {
    const lsn = records.lsnAt(i);
    const run = runOf(manifest.runs, lsn);
    if (run === null || !sameEpoch(run.epoch, birthEpoch)) {
      cutCount += 1;
      close(i);
      continue;
    }
    const standing = areNew ? 'new' : held.standing(records.recordAt(i), birthEpoch);
    if (standing === 'conflict') return { kind: 'conflict', lsn };
    if (standing === 'known' || run.id !== openRun) close(i);
    if (standing === 'known') continue;
    if (openRun === null) openFrom = i;
    openRun = run.id;
  }
  close(records.length);
  const isWhole = pieces.length === 1 && pieces[0]?.records.length === records.length;
  return { kind: 'admitted', pieces, isWhole, cutCount };
}
