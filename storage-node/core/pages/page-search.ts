import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { RecordKind } from '../../../src/log/record.ts';
import type { VisibleStretch } from '../../../src/timeline/visibility.ts';
import type { CoreLimits } from '../api/limits.ts';
import type { CachedPage, PageCache } from '../segment/page-memory.ts';
import type { Segment } from '../segment/segment.ts';
import type { ValueCodec } from '../api/values.ts';

export interface PageReadEnv {
  readonly limits: CoreLimits;
  readonly values: ValueCodec;
  readonly cache: PageCache;
}

/** One volume's part of the read point's path. */
export interface PathPart {
  readonly segment: Segment;
  readonly path: readonly VisibleStretch[];
  /** Newest LSN that the read point sees of this volume. */
  readonly upToLsn: Lsn;
}

/** A record of the page, visible or not. `prevLsn` is null if it is unknown here. */
export interface HistoryRecord {
  readonly lsn: Lsn;
  readonly prevLsn: Lsn | null;
  readonly kind: RecordKind;
  readonly body: Uint8Array;
}

/** The version to which deltas are applied: an image or a cached page, which may itself include deltas. */
type PageBase = Pick<CachedPage, 'lsn' | 'data' | 'chainRecords'>;

export interface Search {
  readonly page: PageNumber;
  /** Index of the part being searched. */
  part: number;
  /** The records found at the current part, newest first. */
  history: HistoryRecord[];
  /** Visible deltas found so far on all parts, newest first. */
  readonly deltas: HistoryRecord[];
  base: PageBase | null;
  /** True if the read sees the page's newest state, which makes the result worth caching. */
  isOfHead: boolean;
}
