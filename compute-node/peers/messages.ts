/**
 * What compute nodes say to each other over a link. One has accepted a client's request and forwards it, or
 * follows a volume; the other holds the volume. Whoever is asked answers at once: a volume that it does not
 * hold is refused, never looked for, so that no request goes in circles.
 *
 * Numbers name connections, programs, feeds and questions; whoever asks gives them, and uses none twice.
 */
import type { Role } from '../../src/access/roles.ts';
import type { ErrorCode } from '../../src/base/errors.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type {
  ProgramEvent,
  ProgramResult,
  RunOptions,
  SqlError,
  StatementDescription,
  Step,
} from '../engine/api.ts';
import type { PagesChanged } from '../log/pages-changed.ts';

/** Another compute node: one life of it, and where it is said to be. */
export interface Peer {
  readonly computeId: string;
  readonly url: string;
}

export type ForwardedProgram =
  | { readonly kind: 'steps'; readonly steps: readonly Step[] }
  | { readonly kind: 'script'; readonly sql: string }
  | { readonly kind: 'describe'; readonly sql: string };

/** Of a connection, as it is known where its client is. */
export interface ConnectionState {
  readonly isAutocommit: boolean;
  readonly hasState: boolean;
  readonly holdsWriterLock: boolean;
  readonly holdsUpWriters: boolean;
}

/** Of a connection on which nothing has been done. */
export const NOTHING_OPEN: ConnectionState = {
  isAutocommit: true,
  hasState: false,
  holdsWriterLock: false,
  holdsUpWriters: false,
};

export type ToldError =
  | { readonly kind: 'sql'; readonly error: SqlError }
  | {
      readonly kind: 'tidemark';
      readonly code: ErrorCode;
      readonly message: string;
      readonly nextStep: string | null;
      /** Why an outcome is unknown. */
      readonly cause: ErrorCode | null;
    };

export type ProgramEnd =
  | { readonly kind: 'result'; readonly result: ProgramResult }
  | { readonly kind: 'description'; readonly description: StatementDescription }
  | { readonly kind: 'failed'; readonly error: ToldError }
  /** Nothing of it was begun: it may run anywhere. `next`: who is to have the volume, if that is known. */
  | { readonly kind: 'refused'; readonly error: ToldError; readonly next: Peer | null };

export type ToHolder =
  | {
      readonly kind: 'connect';
      readonly connection: number;
      readonly volume: string;
      /** What its client may do there. It is let in, and goes, where it came. */
      readonly role: Role;
    }
  | {
      readonly kind: 'run';
      readonly connection: number;
      readonly run: number;
      readonly program: ForwardedProgram;
      readonly consistency: RunOptions['consistency'];
      readonly minLsn: Lsn | null;
    }
  /** The client has taken so many more events. */
  | { readonly kind: 'taken'; readonly connection: number; readonly run: number; readonly events: number }
  /** Nobody wants the rest of the program. */
  | { readonly kind: 'stop'; readonly connection: number; readonly run: number }
  /** The statement that runs is to end. */
  | { readonly kind: 'interrupt'; readonly connection: number }
  | { readonly kind: 'renew'; readonly connection: number }
  | { readonly kind: 'disconnect'; readonly connection: number }
  | { readonly kind: 'follow'; readonly feed: number; readonly volume: string }
  | { readonly kind: 'unfollow'; readonly feed: number }
  /** The follower reads there, or above. */
  | { readonly kind: 'read-point'; readonly feed: number; readonly lsn: Lsn }
  /** How far is the volume durable, now? */
  | { readonly kind: 'ask-newest'; readonly feed: number; readonly question: number }
  /** The volume is to be yours, as soon as I have let it go. */
  | { readonly kind: 'take'; readonly question: number; readonly volume: string; readonly from: string }
  | { readonly kind: 'alive' };

export type FromHolder =
  | {
      readonly kind: 'events';
      readonly connection: number;
      readonly run: number;
      readonly events: readonly ProgramEvent[];
    }
  | {
      readonly kind: 'ended';
      readonly connection: number;
      readonly run: number;
      readonly end: ProgramEnd;
      readonly state: ConnectionState;
    }
  /** It has changed although no program of the client's has run. */
  | { readonly kind: 'state'; readonly connection: number; readonly state: ConnectionState }
  | { readonly kind: 'disconnected'; readonly connection: number }
  /** Nobody here can tell what becomes of the connection's programs. */
  | { readonly kind: 'given-up'; readonly connection: number; readonly error: ToldError }
  | {
      readonly kind: 'feed-begins';
      readonly feed: number;
      /** As its register has it. */
      readonly manifest: Uint8Array;
      readonly vdl: Lsn;
      /** By PG. */
      readonly requiredScls: readonly Lsn[];
    }
  | ({ readonly kind: 'changed'; readonly feed: number } & PagesChanged)
  | { readonly kind: 'manifest'; readonly feed: number; readonly manifest: Uint8Array }
  | { readonly kind: 'feed-ends'; readonly feed: number; readonly error: ToldError }
  /** null: it cannot say, since it may hold the volume no more. */
  | { readonly kind: 'newest'; readonly question: number; readonly lsn: Lsn | null }
  /** From now on whoever asks for the volume there waits for it. */
  | { readonly kind: 'taking'; readonly question: number }
  | { readonly kind: 'taken'; readonly question: number; readonly error: ToldError | null }
  | { readonly kind: 'alive' };

/** One direction of each kind of message, in order, until it is closed. */
export interface PeerChannel<Sent, Received> {
  /** Both are called by whoever carries the messages; `closed` once, at the end, whoever ended it. */
  onMessages: (messages: readonly Received[]) => void;
  onClosed: (why: string) => void;
  send(message: Sent): void;
  /** Bytes that the other side has not taken yet. */
  readonly waitingBytes: number;
  /** Bytes that have arrived, also of a message that is not complete yet. Absent if messages arrive whole. */
  readonly receivedBytes?: number;
  close(): void;
}
