/**
 * `tidemark salvage` reads a storage node with this one message. The node responds in any state once it has read its disk,
 * whoever asks, and stores nothing because of it. A request asks exactly one of four questions.
 */
import type { Lsn, PageNumber, PgIndex, VolumeId } from '../log/lsn.ts';
import type { ReadPoint } from '../log/run.ts';
import type { PageVersion } from './pages.ts';
import type { Refusal } from './refusal.ts';
import type { AcceptedRegister } from './registers.ts';

export interface SalvageRequest {
  /** It is empty, because the caller belongs to no cluster. */
  readonly clusterId: string;
  /** Asks for the next page of the node's registers and segments. */
  readonly listing?: ListingCursor | null;
  /** Asks for the segment's newest commit in the range. */
  readonly commit?: SegmentRange | null;
  /** Asks for the LSNs of the segment's first records in the range. */
  readonly lsns?: SegmentRange | null;
  readonly read?: LayeredRead | null;
}

/** The registers come first, in the order of their keys, and then the segments, in the order of their positions. */
export interface ListingCursor {
  readonly afterKey: string;
  readonly afterPosition: number;
}

/** The records of one segment with afterLsn < LSN ≤ throughLsn. */
export interface SegmentRange {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  readonly afterLsn: Lsn;
  readonly throughLsn: Lsn;
}

export interface LayeredRead {
  readonly pg: PgIndex;
  /** The read point, and for a clone the branch point in each ancestor. */
  readonly layers: readonly Layer[];
  readonly pages: readonly PageNumber[];
}

export interface Layer extends ReadPoint {
  /** The caller has proved that a segment with this SCL has all records that the point sees. */
  readonly requiredScl: Lsn;
}

/** The fields that the question does not concern are empty. */
export interface SalvageReply {
  readonly listing: Listing | null;
  readonly commit: { readonly lsn: Lsn; readonly commitTimeMicros: number } | null;
  readonly lsns: readonly Lsn[];
  /** The segment has no other records up to here. It may be below the end of the range. */
  readonly throughLsn: Lsn;
  readonly pages: readonly PageVersion[];
  readonly refusal: Refusal | null;
}

export const EMPTY_SALVAGE_REPLY: SalvageReply = {
  listing: null,
  commit: null,
  lsns: [],
  throughLsn: 0 as Lsn,
  pages: [],
  refusal: null,
};

export interface Listing {
  readonly nodeId: string;
  readonly clusterId: string;
  /** False if the node knows that its registers may lack values that it had accepted. */
  readonly hasAllRegisters: boolean;
  /** The forgetting round that the node has reached (src/register/forgetting.ts). Only the last page has it. */
  readonly round: Uint8Array;
  /** The accepted values, which need not be committed. */
  readonly registers: readonly AcceptedRegister[];
  readonly segments: readonly ListedSegment[];
  /** Null on the last page. */
  readonly next: ListingCursor | null;
}

/** A segment, a base or a tombstone. */
export interface ListedSegment {
  readonly volume: VolumeId;
  readonly pg: PgIndex;
  /** The installed values, which are committed. Each is empty if there is none. */
  readonly manifest: Uint8Array;
  readonly retention: Uint8Array;
  readonly isDropped: boolean;
  /** True if its pages and records are whole up to its SCL, and its manifest describes them. */
  readonly isReadable: boolean;
  /** True if it is active in its PG, and not known to have lost anything. */
  readonly isIntact: boolean;
  readonly scl: Lsn;
  readonly vdl: Lsn;
  readonly tail: Lsn;
  readonly coalesced: Lsn;
}
