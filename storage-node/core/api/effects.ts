/**
 * The interface between the storage node's pure core and its driver: events go in, effects come out. The core
 * never waits. Work that needs the disk or a peer leaves as an effect with a token, and its result returns as
 * an event with the same token.
 *
 * All durability rests on one rule: a reply that promises something is listed in `whenDurable` of the
 * `persist` that makes it true, so it cannot overtake the write (as in etcd-io/raft's async storage writes).
 */
import type { KvEntries, KvRange } from '../../../src/env/env.ts';
import type { NodeId } from '../../../src/log/lsn.ts';
import type { StorageNodeMethod, StorageNodeMethods, UnaryMethod } from '../../../src/messages/methods.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { StoreOp, StoreRange } from './rows.ts';

/** Identifies the request that a reply belongs to. The driver assigns it; it is opaque to the core. */
export type ReplyTo = number;
/** Identifies an outstanding query or call. The core assigns it. */
export type Token = number;

export type NodeRequest = {
  [M in StorageNodeMethod]: { readonly method: M; readonly body: StorageNodeMethods[M]['request'] };
}[StorageNodeMethod];
export type NodeReply = {
  [M in StorageNodeMethod]: { readonly method: M; readonly body: StorageNodeMethods[M]['reply'] };
}[StorageNodeMethod];
export type PeerRequest = Extract<NodeRequest, { method: UnaryMethod }>;
export type PeerReply = Extract<NodeReply, { method: UnaryMethod }>;

/**
 * A change that must survive a crash. One persist effect becomes (part of) one synced journal entry and one
 * unsynced store batch.
 * - `home` goes to the store under its key; a null value deletes. After a restart it is replayed through the
 *   core's admission checks (event `start`), not blindly.
 * - `guard` is hard state: small values that the journal keeps in several copies (incarnation, promises,
 *   register values, GC horizon, drops, SCL watermarks). The newest value per key wins; null deletes.
 */
export type DurableOp =
  | { readonly kind: 'home'; readonly key: Uint8Array; readonly value: Uint8Array | null }
  | { readonly kind: 'guard'; readonly key: string; readonly value: Uint8Array | null };

/** Keys of the store with gte ≤ key < lt. */
export interface KeyRange {
  readonly gte: Uint8Array;
  readonly lt: Uint8Array;
}

export type CoreEffect =
  | {
      readonly kind: 'persist';
      readonly ops: readonly DurableOp[];
      readonly whenDurable: readonly CoreEffect[];
    }
  /**
   * A background write (page versions, garbage collection). It is not journaled, so a crash may lose it. The
   * `written` event follows when it is done. With `isDurable`, the event follows only when this write and all
   * earlier ones are flushed.
   */
  | {
      readonly kind: 'write';
      readonly ops: readonly StoreOp[];
      readonly token: Token;
      readonly isDurable: boolean;
    }
  /**
   * With `isOfWritten`, the query reads only data that a `written` event has confirmed and does not wait for
   * writes in flight. Otherwise it sees every earlier write to the store.
   */
  | {
      readonly kind: 'query';
      readonly token: Token;
      readonly queries: readonly StoreRange[];
      readonly isOfWritten: boolean;
    }
  /**
   * Yields between slices of long work. `resumed` follows once pending events have been handled. With `givesWay`, it
   * follows later while the node serves reads or commits.
   */
  | { readonly kind: 'pause'; readonly token: Token; readonly givesWay?: true }
  | { readonly kind: 'reply'; readonly to: ReplyTo; readonly reply: NodeReply }
  | { readonly kind: 'call'; readonly peer: NodeId; readonly token: Token; readonly request: PeerRequest }
  | {
      readonly kind: 'log';
      readonly level: 'info' | 'warn' | 'error';
      readonly message: string;
      readonly fields?: Record<string, unknown>;
    }
  /** Reports the cluster's nodes and addresses, which may include peers that no configuration names. */
  | { readonly kind: 'nodes'; readonly clusterId: string; readonly nodes: readonly ClusterNode[] }
  /** Asks the store to reclaim the space of these ranges, in which much was deleted. */
  | { readonly kind: 'reclaim'; readonly ranges: readonly KvRange[] }
  /** Asks for an early check of the store's files: a read returned data that cannot have been written. */
  | { readonly kind: 'suspect-store' }
  /** Stops the process with this error: the node's data cannot be trusted, or belongs elsewhere. */
  | { readonly kind: 'fatal'; readonly code: string; readonly message: string };

/**
 * The state of free disk space. At `short`, the node accepts no new data from writers or peers. At `gone`, it
 * also stops coalescing; the remaining space is for garbage collection, promises and registers.
 */
export type DiskFreeSpace = 'enough' | 'short' | 'gone';

/** What the journal found at start. */
export interface JournalRecovery {
  /** The newest hard-state value of each key. */
  readonly hardState: ReadonlyMap<string, Uint8Array>;
  /** The entries still in the ring, oldest first. Their `home` operations may be missing from the store. */
  readonly entries: readonly (readonly Extract<DurableOp, { kind: 'home' }>[])[];
  /**
   * True when an entry at or below the greatest "known synced" number is invalid: acknowledged data may be
   * missing (not a torn tail).
   */
  readonly damaged: boolean;
  /** Human-readable account of damage, empty when none. */
  readonly findings: readonly string[];
}

/** The state of the journal and the store at startup. */
export interface NodeRecovery extends JournalRecovery {
  /** Key ranges of the store in which a newest value may be lost or a deleted key may have reappeared. */
  readonly suspectRanges: readonly KeyRange[];
}

export type CoreEvent =
  | { readonly kind: 'start'; readonly recovery: NodeRecovery; readonly incarnationSeed: string }
  | { readonly kind: 'request'; readonly replyTo: ReplyTo; readonly request: NodeRequest }
  | { readonly kind: 'query-result'; readonly token: Token; readonly results: readonly KvEntries[] }
  | { readonly kind: 'written'; readonly token: Token }
  | { readonly kind: 'resumed'; readonly token: Token }
  | { readonly kind: 'peer-reply'; readonly token: Token; readonly reply: PeerReply }
  | { readonly kind: 'peer-failed'; readonly token: Token; readonly message: string }
  /** The client or stream behind this request is gone; no reply is needed. */
  | { readonly kind: 'abandoned'; readonly replyTo: ReplyTo }
  /** Reports each change in the state of free disk space. The initial state is `enough`. */
  | { readonly kind: 'disk'; readonly freeSpace: DiskFreeSpace }
  /** Reports each change in whether writers are notified that the disk is too full for new transactions. */
  | { readonly kind: 'shortage'; readonly isShort: boolean }
  /**
   * Sets the level at which this node may write and send from now on (src/level/levels.ts). Its data
   * directory already refuses older builds.
   */
  | { readonly kind: 'level'; readonly level: number }
  /** Fires ten times a second while the core `needsTick`, and otherwise once. It drives gossip, coalescing, collection and lease expiry. */
  | { readonly kind: 'tick' };
