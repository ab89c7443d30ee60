/**
 * The messages between regions. Each request and response carries the sender's view, so a region learns of a
 * promotion from any message. All requests can be repeated, and may arrive late or out of order.
 */
import * as v from 'valibot';
import type { State } from '../../../../src/backup/piece.ts';
import { MAX_WINDOW_MS, PAGE_SIZE_BYTES, VOLUME_NAME_PATTERN } from '../../../../src/base/limits.ts';
import type { Lsn, PageNumber, VolumeId } from '../../../../src/log/lsn.ts';
import type { SqlSettings } from '../../../../src/register/settings.ts';
import type { Tenant } from '../../../../src/register/tenant.ts';
import type { FromPrimary, PeerChannel, ToPrimary } from '../../../peers/messages.ts';
import { MAX_EARLIER_TENURES, MAX_MAX_LAG_MS, MAX_REGIONS, MIN_MAX_LAG_MS } from './limits.ts';
import type { Position } from './anchors.ts';
import type { CopyId } from './roster.ts';
import { PHASES, type GlobalState } from './state.ts';
import type { GlobalLsn, StateWithData, Succession, Tenure } from './tenures.ts';

/** The most pages in one request for digests. */
export const DIGEST_PAGES = 2_048;
export const MAX_REASON_CHARS = 1_000;
/** The value of `stale` if the copy has commits that the primary region has lost. */
export const ROLLED_BACK =
  'the primary region never had the state of the copy; its disks may have been rolled back';

/** Release 0.9.0 refuses these messages without these fields, but uses none of their values. */
export const FILLERS = {
  view: { isArmed: false },
  target: { yours: null },
  header: { dataLsn: 0, maxLagMs: null },
} as const;

/** What a region has durably committed, as confirmed by its volume's current primary. */
export interface View
  extends Pick<GlobalState, 'pair' | 'phase' | 'number' | 'promotion' | 'lastOffer' | 'stale'>,
    Pick<GlobalState, 'copy' | 'primary' | 'roster' | 'offeredTo' | 'armed'> {
  /** The reason why a secondary region keeps failing to follow, or null. */
  readonly stalled: string | null;
  /** The sender's VDL. */
  readonly lsn: Lsn;
  /** The newest durable state of a secondary region that follows in the current tenure. Otherwise null. */
  readonly position: Omit<Position, 'copy'> | null;
  readonly settings: SqlSettings;
  /** Null if the receiver is known to have the same succession. */
  readonly earlier: readonly Tenure[] | null;
  /** The level of the sender's cluster. */
  readonly level: number;
  /** The sender's newest state, or null while it is demoted. */
  readonly end: StateWithData | null;
  /** True if the receiver may serve a strong read once it has `lsn`. */
  readonly isCurrent: boolean;
  /** A secondary region's own lag, or from the primary region that of the receiver, as far as the sender knows. */
  readonly lagMs: number;
  readonly tail: { readonly snapshot: string; readonly base: string | null } | null;
  readonly tenant: SharedTenant;
}

export type SharedTenant = Pick<Tenant, 'tokens' | 'blockReads' | 'blockWrites' | 'blockReason'>;

/** A region's role, and the bound tokens that it has stored. */
export type TokenReport = Pick<GlobalState, 'phase' | 'number' | 'primary' | 'offeredTo'> &
  Pick<Tenant, 'tokens'>;

/** The last record that is visible after a backtrack. */
export interface BacktrackTarget {
  /** Its LSN in the sender's log. */
  readonly lsn: Lsn;
  readonly data: GlobalLsn;
}

/** Requests the log after a state. If there is none yet, the receiver waits briefly for a commit. */
export interface Pull {
  readonly kind: 'pull';
  readonly after: GlobalLsn;
  /** The last record that is visible in the sender's copy. */
  readonly data: GlobalLsn;
}

export type Question =
  | { readonly kind: 'exchange' }
  | { readonly kind: 'switchover' | 'detach'; readonly copy: CopyId }
  /**
   * Checks that the name is free for a first copy, and that the receiver has the addresses of the regions. The
   * receiver drops a volume that was never written to.
   */
  | { readonly kind: 'prepare'; readonly from: string; readonly others: readonly string[] }
  /** Checks that the receiver has the address of a region that is about to be added. */
  | { readonly kind: 'introduce'; readonly region: string }
  /** Requests a TokenReport from a copy. It needs no view, and any compute node responds. */
  | { readonly kind: 'tokens'; readonly pair: string; readonly copy: CopyId }
  | Pull
  /** Checks that a secondary region could repeat a backtrack. */
  | { readonly kind: 'backtrack'; readonly target: BacktrackTarget }
  | { readonly kind: 'digest'; readonly lsn: Lsn; readonly pages: readonly PageNumber[] };

export interface RegionRequest {
  /** The region that the sender wants to reach. */
  readonly to: string;
  /** Null before the volume is global. */
  readonly view: View | null;
  readonly question: Question;
  /** The sender's incarnation (senders.ts). A request that has no effect needs none. */
  readonly sender?: string;
  /** Asks only whether the receiver's region has this sender. */
  readonly vouchFor?: string;
}

/** The start of a run or of a tenure. */
export interface Opening extends State {
  /** The copy whose log continues from here, if that may be another than before. */
  readonly copy?: CopyId;
  /** Null if the data is known to be the same as before. */
  readonly backtrack: BacktrackTarget | null;
}

export interface RegionReply {
  /** Null if the volume is missing, or does not count the sender's copy as one of its own. */
  readonly view: View | null;
  /** In the response to `prepare`, the level of the cluster. */
  readonly level?: number;
  /** The response to `tokens`. */
  readonly tokens?: TokenReport | null;
  /** The response to `vouchFor`. */
  readonly isOwn?: boolean;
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
      readonly lal: number;
      readonly windowMs: number;
      /** Present if the volume has another's deleted rows to hide (`CloneOrigin`). */
      readonly clone?: VolumeId;
      readonly joining: Succession & Pick<GlobalState, 'copy' | 'roster'> & { readonly data: GlobalLsn };
    })
  | { readonly kind: 'pages'; readonly pages: readonly PageNumber[]; readonly bytes: Uint8Array }
  /** `blocks` is present if the volume has any. */
  | { readonly kind: 'end'; readonly blocks?: Omit<SharedTenant, 'tokens'> };

/** Reaches the other regions. Each method rejects with the region's own error, or with UNAVAILABLE. */
export interface Regions {
  /** The name of this region, or null if it has none. */
  readonly own: string | null;
  readonly peers: readonly string[];
  call(name: string, request: RegionRequest, timeoutMs: number, signal?: AbortSignal): Promise<RegionReply>;
  /** Resolves once the volume exists in the region. */
  upload(region: string, name: string, frames: AsyncIterable<CopyFrame>): Promise<void>;
  /** Opens a channel for forwarded SQL to the volume's primary in the region. sql/link-id.ts makes the id. */
  dial(
    region: string,
    name: string,
    linkId: string,
    sender: string,
  ): Promise<PeerChannel<ToPrimary, FromPrimary>>;
  close(): void;
}

const count = v.pipe(v.number(), v.safeInteger(), v.minValue(0));
const lsn = v.pipe(
  count,
  v.transform((value) => value as Lsn),
);
const word = v.pipe(v.string(), v.maxLength(63));
const incarnation = v.exactOptional(v.pipe(v.string(), v.maxLength(1_024)));
const reason = v.nullable(v.pipe(v.string(), v.maxLength(MAX_REASON_CHARS)));
const state = v.object({ lsn, micros: count });
const copy = v.pipe(
  v.string(),
  v.regex(/^[a-z0-9-]{1,63}(?:@\d{1,16})?$/),
  v.transform((value) => value as CopyId),
);
const globalLsn = v.object({ ...state.entries, copy });
const target = v.object({ lsn, data: globalLsn });
const promotion = v.nullable(v.object({ fork: state, start: state, data: v.exactOptional(globalLsn) }));
const tenure = v.object({ number: count, primary: copy, promotion });
const earlier = v.pipe(v.array(tenure), v.maxLength(MAX_EARLIER_TENURES));
const maxLagMs = v.nullable(v.pipe(count, v.minValue(MIN_MAX_LAG_MS), v.maxValue(MAX_MAX_LAG_MS)));
const roster = v.array(
  v.object({
    region: v.pipe(word, v.regex(VOLUME_NAME_PATTERN)),
    generation: count,
    slot: v.pipe(count, v.ltValue(MAX_REGIONS)),
    maxLagMs,
    isDetached: v.boolean(),
  }),
);
const settings = {
  foreignKeys: v.boolean(),
  concurrentTransactions: v.boolean(),
  maxBytes: v.nullable(v.pipe(count, v.minValue(1))),
};
const page = v.pipe(
  count,
  v.minValue(1),
  v.maxValue(0xffff_fffe),
  v.transform((value) => value as PageNumber),
);
const pages = v.pipe(v.array(page), v.maxLength(DIGEST_PAGES));
const bytes = v.instance(Uint8Array);
const volumeId = v.pipe(
  word,
  v.nonEmpty(),
  v.transform((id) => id as VolumeId),
);
const tokens = v.nullable(v.object({ identity: v.pipe(word, v.nonEmpty()), generation: count }));
const tenant = v.object({ tokens, blockReads: v.boolean(), blockWrites: v.boolean(), blockReason: reason });
const tokenReport = v.object({
  phase: v.picklist(PHASES),
  number: count,
  primary: copy,
  offeredTo: v.nullable(copy),
  tokens,
});

const view = v.nullable(
  v.object({
    pair: word,
    phase: v.picklist(PHASES),
    number: count,
    promotion,
    lastOffer: count,
    stale: reason,
    stalled: reason,
    lsn,
    position: v.nullable(v.object({ own: lsn, other: lsn, micros: count })),
    settings: v.object(settings),
    copy,
    primary: copy,
    roster,
    offeredTo: v.nullable(copy),
    armed: v.array(copy),
    earlier: v.nullable(earlier),
    level: count,
    end: v.nullable(v.object({ ...globalLsn.entries, data: globalLsn })),
    isCurrent: v.boolean(),
    lagMs: count,
    tail: v.nullable(v.object({ snapshot: word, base: v.nullable(word) })),
    tenant,
  }),
);

export const REGION_REQUEST: v.GenericSchema<unknown, RegionRequest> = v.object({
  to: word,
  view,
  sender: incarnation,
  vouchFor: incarnation,
  question: v.variant('kind', [
    v.object({ kind: v.literal('exchange') }),
    v.object({ kind: v.picklist(['switchover', 'detach']), copy }),
    v.object({ kind: v.literal('prepare'), from: word, others: v.array(word) }),
    v.object({ kind: v.literal('introduce'), region: word }),
    v.object({ kind: v.literal('tokens'), pair: word, copy }),
    v.object({ kind: v.literal('pull'), after: globalLsn, data: globalLsn }),
    v.object({ kind: v.literal('backtrack'), target }),
    v.object({ kind: v.literal('digest'), lsn, pages }),
  ]),
});

export const REGION_REPLY: v.GenericSchema<unknown, RegionReply> = v.object({
  view,
  level: v.exactOptional(count),
  tokens: v.exactOptional(v.nullable(tokenReport)),
  isOwn: v.exactOptional(v.boolean()),
  hasVolume: v.boolean(),
  bytes,
  openings: v.array(
    v.object({ ...state.entries, copy: v.exactOptional(copy), backtrack: v.nullable(target) }),
  ),
  gone: reason,
});

export const COPY_FRAME: v.GenericSchema<unknown, CopyFrame> = v.union([
  v.object({
    kind: v.literal('header'),
    to: word,
    from: word,
    pair: word,
    state,
    lal: count,
    windowMs: v.pipe(count, v.maxValue(MAX_WINDOW_MS)),
    clone: v.exactOptional(volumeId),
    joining: v.object({ ...tenure.entries, earlier, copy, roster, data: globalLsn }),
    ...settings,
  }),
  v.pipe(
    v.object({ kind: v.literal('pages'), pages, bytes }),
    v.check((frame) => frame.bytes.length === frame.pages.length * PAGE_SIZE_BYTES),
  ),
  v.object({ kind: v.literal('end'), blocks: v.exactOptional(v.omit(tenant, ['tokens'])) }),
]);
