/**
 * Redo records are how a compute node sends changes to storage. Each record changes one page. The records of
 * one atomic change form a mini-transaction (MTR), whose last record is its CPL. Records are immutable;
 * codec.ts describes what their checksum covers.
 */
import type { Epoch } from './epoch.ts';
import type { Lsn, PageNumber, PgIndex, VolumeId } from './lsn.ts';

/** A `delta` holds byte ranges to apply to the previous version (page-diff.ts), an `image` a whole page. */
export type RecordKind = 'delta' | 'image';

/** The change to one page of an MTR, as the engine submits it before LSNs are assigned. */
export interface PageChange {
  readonly page: PageNumber;
  readonly kind: RecordKind;
  /** The encoded ranges of a delta, or the bytes of an image. Only the log has packed images (packed-images.ts). */
  readonly body: Uint8Array;
}

export interface RedoRecord extends PageChange {
  readonly lsn: Lsn;
  /**
   * The backlink: the LSN of the PG's previous record across all runs of the volume, or NO_LSN for the PG's
   * first record.
   */
  readonly prevLsn: Lsn;
  /** True if this is the last record of its MTR. */
  readonly isCpl: boolean;
  /** Commit time in microseconds of the Unix epoch on a CPL, 0 otherwise. */
  readonly commitTimeMicros: number;
  /** CRC-32 over (volume, PG, birth epoch) and all of the above. */
  readonly checksum: number;
}

/**
 * A boxcar holds records of one PG and one birth epoch, oldest first, with no gap in the backlink chain. It
 * is the unit of sending, journaling and log storage. A stored boxcar is called a *chunk*.
 */
export interface Boxcar {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly birthEpoch: Epoch;
  readonly records: readonly RedoRecord[];
}

/** One atomic change, which the engine submits at SQLite's commit point. It is never empty. */
export interface Mtr {
  readonly changes: readonly PageChange[];
}
