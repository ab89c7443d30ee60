/** The messages by which the volumes of a SQL thread share its one port. Their own are in worker-messages.ts. */
import type { Lsn } from '../../src/log/lsn.ts';
import type { EngineLimits } from './api.ts';
import type { CacheAccess, CacheUpdate } from './cache/volume-cache.ts';
import type { ClientState, StateReport, VolumeMemory } from './client-memory.ts';
import type { SharedBuffers } from './shared-state.ts';
import type { FromWorker, PageResponse, ThreadRole, ToWorker } from './worker-messages.ts';

/** The cells in which a thread shows what it is doing. They only guide the choice of a thread. */
export const ACTIVITY = {
  /** A number that differs from claim to claim, or 0 while no seat is claimed. */
  claim: 0,
  /** 1 once the claimed volume has waited for something or has done much work. A busy machine does not cause this. */
  isSlow: 1,
  /** The number of claimed seats. */
  claims: 2,
  /** A number that differs from turn to turn, or 0 between turns. */
  turn: 3,
  /** The seat that has the current turn, or had the latest. */
  seat: 4,
  /** 1 while claimed seats keep the thread from replacing a wasteful heap. */
  isDraining: 5,
  /** A reader thread's id in the operating system, or 0 if it has none. */
  systemId: 6,
} as const;

/** The first message to a thread. */
export interface ThreadSetup {
  readonly kind: 'thread';
  readonly role: ThreadRole;
  readonly activity: Int32Array;
  /** See PoolLimits. */
  readonly maxStallMs: number;
}

/** See CoreOptions. */
export interface VolumeSetup {
  readonly headLsn: Lsn;
  readonly limits: EngineLimits;
  readonly databaseName: string;
  readonly readonlyReason: string | null;
  readonly isWrittenElsewhere: boolean;
  readonly enforcesForeignKeys: boolean;
  readonly level: number;
}

/** What a volume brings from its earlier seats. */
export interface Restoration {
  /** The messages that have made its settings and connections. */
  readonly messages: readonly ToWorker[];
  readonly clients: readonly ClientState[];
  readonly memory: VolumeMemory | null;
}

export interface SeatSetup {
  readonly kind: 'setup';
  readonly seat: number;
  readonly cell: Int32Array;
  readonly shared: SharedBuffers;
  readonly cache: CacheAccess;
  readonly volume: VolumeSetup;
  readonly restoration: Restoration;
}

/** These are posted singly and at once, because they hold buffers, or a statement may be waiting for them. */
export type DirectMessage =
  | SeatSetup
  | { readonly kind: 'pages'; readonly seat: number; readonly response: PageResponse }
  | { readonly kind: 'chunks'; readonly seat: number; readonly update: CacheUpdate };

export type ToThread =
  | ToWorker
  /** The following messages of the post are for this seat. */
  | { readonly kind: 'to'; readonly seat: number }
  /** The thread may claim this seat beside others, for the messages that are waiting. */
  | { readonly kind: 'invite'; readonly seat: number }
  /** The seat has been revoked or has ended. */
  | { readonly kind: 'leave'; readonly seat: number };

/** A rest, with the state that has changed since the previous one. */
export interface Rest {
  readonly number: number;
  readonly clients: readonly StateReport[];
  readonly memory: VolumeMemory | null;
}

/** Every post of a thread belongs to one seat, and ends with this. */
export interface SeatReport {
  readonly kind: 'from';
  readonly seat: number;
  /** The number of the seat's messages that the thread has taken so far. */
  readonly taken: number;
  readonly rest: Rest | null;
}

export type FromThread = FromWorker | SeatReport;
