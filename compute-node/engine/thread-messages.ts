/** The messages by which the volumes of a SQL thread share its one port. Their own are in worker-messages.ts. */
import type { Lsn } from '../../src/log/lsn.ts';
import type { EngineLimits } from './api.ts';
import type { CacheAccess, CacheUpdate } from './cache/volume-cache.ts';
import type { ClientState, VolumeMemory } from './client-memory.ts';
import type { SharedBuffers } from './shared-state.ts';
import type { FromWorker, PageResponse, ThreadRole, ToWorker } from './worker-messages.ts';

/** The cells in which a thread shows what it is doing. They only guide the choice of a thread. */
export const ACTIVITY = {
  /** A number that differs from claim to claim, or 0 while no assignment is claimed. */
  claim: 0,
  /** 1 once the claimed volume has waited for something or has done much work. A busy machine does not cause this. */
  isSlow: 1,
  /** The number of claimed assignments. */
  claims: 2,
  /** A number that differs from turn to turn, or 0 between turns. */
  turn: 3,
  /** The assignment that has the current turn, or had the latest. */
  assignment: 4,
  /** 1 while claimed assignments keep the thread from replacing a wasteful heap. */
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

export interface VolumeSetup {
  readonly headLsn: Lsn;
  readonly limits: EngineLimits;
  readonly databaseName: string;
  /** The error message for refused writes, or null to use SQLite's. */
  readonly readonlyReason: string | null;
  /** True if clients may not read raw indexes (sql/raw-indexes.ts). */
  readonly isClone?: boolean;
  readonly isWrittenElsewhere: boolean;
  /** The default for connections that have not set `PRAGMA foreign_keys`. */
  readonly enforcesForeignKeys: boolean;
}

/** What a volume brings from its earlier assignments. */
export interface Restoration {
  /** The messages that have made its settings and connections. */
  readonly messages: readonly ToWorker[];
  readonly clients: readonly ClientState[];
  readonly memory: VolumeMemory | null;
}

export interface AssignmentSetup {
  readonly kind: 'setup';
  readonly assignment: number;
  readonly cell: Int32Array;
  readonly shared: SharedBuffers;
  readonly cache: CacheAccess;
  readonly volume: VolumeSetup;
  readonly restoration: Restoration;
}

/** These are posted singly and at once, because they hold buffers, or a statement may be waiting for them. */
export type DirectMessage =
  | AssignmentSetup
  | { readonly kind: 'pages'; readonly assignment: number; readonly response: PageResponse }
  | { readonly kind: 'chunks'; readonly assignment: number; readonly update: CacheUpdate };

export type ToThread =
  | ToWorker
  /** The following messages of the post are for this assignment. */
  | { readonly kind: 'to'; readonly assignment: number }
  /** The thread may claim this assignment beside others, for the messages that are waiting. */
  | { readonly kind: 'invite'; readonly assignment: number }
  /** The assignment has been revoked or has ended. */
  | { readonly kind: 'leave'; readonly assignment: number };

/** A rest, with the state that has changed since the previous one. */
export interface Rest {
  readonly number: number;
  readonly clients: readonly ClientState[];
  readonly memory: VolumeMemory | null;
}

/** Every post of a thread belongs to one assignment, and ends with this. */
export interface AssignmentReport {
  readonly kind: 'from';
  readonly assignment: number;
  /** The number of the assignment's messages that the thread has taken so far. */
  readonly taken: number;
  readonly rest: Rest | null;
}

export type FromThread = FromWorker | AssignmentReport;
