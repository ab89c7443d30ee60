/**
 * The messages between two regions. Each request and response carries the sender's view, so a region learns of a
 * promotion from any message. All requests can be repeated, and may arrive late or out of order.
 */
import * as v from 'valibot';
import type { State } from '../../../src/backup/piece.ts';
import { MAX_WINDOW_MS, PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { SqlSettings } from '../../../src/register/settings.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../peers/messages.ts';
import { MAX_MAX_LAG_MS, MIN_MAX_LAG_MS } from './limits.ts';
import type { Position } from './anchors.ts';
import { PHASES, type GlobalState } from './state.ts';

/** The most pages in one request for digests. */
export const DIGEST_PAGES = 2_048;
export const MAX_REASON_CHARS = 1_000;
/** The value of `stale` if the copy has commits that the primary region has lost. */
export const ROLLED_BACK =
  'the primary region never had the state of the copy; its disks may have been rolled back';

/** What a region has durably committed, as confirmed by its volume's current primary. */
export interface View
  extends Pick<GlobalState, 'pair' | 'phase' | 'number' | 'promotion' | 'lastOffer' | 'isArmed' | 'stale'> {
  /** The reason why a secondary region keeps failing to follow, or null. Release 0.3.0 does not send it. */
  readonly stalled?: string | null;
  /** The sender's VDL. */
  readonly lsn: Lsn;
  /** The newest durable state of a secondary region that is following. Otherwise null. */
  readonly position: Position | null;
  readonly settings: SqlSettings;
}

/** The target of a backtrack: in the primary region's LSNs and, if known, in the secondary region's. */
export interface BacktrackTarget {
  readonly lsn: Lsn;
  readonly yours: Lsn | null;
}

export type Question =
  | { readonly kind: 'exchange' | 'switchover' | 'detach' }
  /** Checks that the name is free for a first copy. The receiver drops a volume that was never written to. */
  | { readonly kind: 'prepare'; readonly from: string }
  /** Requests the log after a state. If there is none yet, the receiver waits briefly for a commit. */
  | { readonly kind: 'pull'; readonly after: State }
  /** Checks that the secondary region could repeat a backtrack. */
  | { readonly kind: 'backtrack'; readonly target: BacktrackTarget }
  | { readonly kind: 'digest'; readonly lsn: Lsn; readonly pages: readonly PageNumber[] };

export interface RegionRequest {
  /** The region that the sender wants to reach. */
  readonly to: string;
  /** Null before the volume is global. */
  readonly view: View | null;
  readonly question: Question;
}

/** The start of a run in the primary region. */
export interface Opening extends State {
  /** If the run began with a backtrack, its target. */
  readonly backtrack: BacktrackTarget | null;
}

export interface RegionReply {
  /** Null if the volume is missing, or does not have the sender's pair id. */
  readonly view: View | null;
  readonly hasVolume: boolean;
  /** Records (src/log/history-records.ts) or digests. */
  readonly bytes: Uint8Array;
  /** The runs that begin after those records. */
  readonly openings: readonly Opening[];
  /** The reason why the requested log or state is permanently unavailable, or null. */
  readonly gone: string | null;
}

export const EMPTY_REPLY: RegionReply = {
  view: null,
  hasVolume: true,
  bytes: new Uint8Array(),
  openings: [],
  gone: null,
};

/** The first copy is a header, pages in ascending order, and an end. */
export type CopyFrame =
  | (SqlSettings & {
      readonly kind: 'header';
      readonly to: string;
      readonly from: string;
      readonly pair: string;
      readonly state: State;
      /** The LSN of the last record that is visible in `state`. */
      readonly dataLsn: Lsn;
      readonly lal: number;
      readonly windowMs: number;
      readonly maxLagMs: number | null;
    })
  | { readonly kind: 'pages'; readonly pages: readonly PageNumber[]; readonly bytes: Uint8Array }
  | { readonly kind: 'end' };

/** Reaches the other regions. Each method rejects with the region's own error, or with UNAVAILABLE. */
export interface Regions {
  /** The name of this region, or null if it has none. */
  readonly own: string | null;
  readonly peers: readonly string[];
  call(name: string, request: RegionRequest, timeoutMs: number, signal?: AbortSignal): Promise<RegionReply>;
  /** Resolves once the volume exists in the region. */
  upload(region: string, name: string, frames: AsyncIterable<CopyFrame>): Promise<void>;
  /** Opens a channel for forwarded SQL to the volume's primary in the region. */
  dial(region: string, name: string, pair: string): Promise<PeerChannel<ToPrimary, FromPrimary>>;
  close(): void;
}

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const lsn = v.pipe(
  count,
  v.transform((value) => value as Lsn),
);
const word = v.pipe(v.string(), v.maxLength(63));
const reason = v.nullable(v.pipe(v.string(), v.maxLength(MAX_REASON_CHARS)));
const state = v.object({ lsn, micros: count });
const target = v.object({ lsn, yours: v.nullable(lsn) });
const settings = {
  foreignKeys: v.boolean(),
  concurrentTransactions: v.boolean(),
  // Older releases send none.
  maxBytes: v.nullish(v.pipe(count, v.minValue(1)), null),
};
const page = v.pipe(
  count,
  v.minValue(1),
  v.maxValue(0xffff_fffe),
  v.transform((value) => value as PageNumber),
);
const pages = v.pipe(v.array(page), v.maxLength(DIGEST_PAGES));
const bytes = v.instance(Uint8Array);

const view = v.nullable(
  v.object({
    pair: word,
    phase: v.picklist(PHASES),
    number: count,
    promotion: v.nullable(v.object({ fork: state, start: state })),
    lastOffer: count,
    isArmed: v.boolean(),
    stale: reason,
    stalled: v.optional(reason, null),
    lsn,
    position: v.nullable(v.object({ own: lsn, other: lsn, micros: count })),
    settings: v.object(settings),
  }),
);

export const REGION_REQUEST: v.GenericSchema<unknown, RegionRequest> = v.object({
  to: word,
  view,
  question: v.variant('kind', [
    v.object({ kind: v.picklist(['exchange', 'switchover', 'detach']) }),
    v.object({ kind: v.literal('prepare'), from: word }),
    v.object({ kind: v.literal('pull'), after: state }),
    v.object({ kind: v.literal('backtrack'), target }),
    v.object({ kind: v.literal('digest'), lsn, pages }),
  ]),
});

export const REGION_REPLY: v.GenericSchema<unknown, RegionReply> = v.object({
  view,
  hasVolume: v.boolean(),
  bytes,
  openings: v.array(v.object({ ...state.entries, backtrack: v.nullable(target) })),
  gone: reason,
});

export const COPY_FRAME: v.GenericSchema<unknown, CopyFrame> = v.union([
  v.object({
    kind: v.literal('header'),
    to: word,
    from: word,
    pair: word,
    state,
    dataLsn: lsn,
    lal: count,
    windowMs: v.pipe(count, v.maxValue(MAX_WINDOW_MS)),
    maxLagMs: v.nullable(v.pipe(count, v.minValue(MIN_MAX_LAG_MS), v.maxValue(MAX_MAX_LAG_MS))),
    ...settings,
  }),
  v.pipe(
    v.object({ kind: v.literal('pages'), pages, bytes }),
    v.check((frame) => frame.bytes.length === frame.pages.length * PAGE_SIZE_BYTES),
  ),
  v.object({ kind: v.literal('end') }),
]);
