/** What a handle (sql-handle.ts) needs from its volume, and from the client connection that it is lent to. */
import type { Lsn } from '../../../../src/log/lsn.ts';
import type { SqlFailure, SqlRole } from '../../api.ts';
import type { ConnectionOptions } from '../../worker-messages.ts';
import type { OverlayLimits } from '../vfs/overlay.ts';
import type { VolumeView } from '../vfs/volume-file.ts';
import type { ChangeCounts } from '../sqlite/private-structs.ts';
import type { HandleThread } from './open-connection.ts';
import type { KnownSchemas } from './schema-versions.ts';
import type { MaxSize } from './size-limit.ts';
import type { StatementBudget } from '../sqlite/statement-budget.ts';
import type { PreparerEnvironment } from './statement-preparer.ts';
import type { VolumeNotes } from './temp-database.ts';
import type { HandleHooks } from './hooks.ts';

export interface HandleEnvironment extends PreparerEnvironment {
  readonly features: readonly HandleHooks[];
  readonly thread: HandleThread;
  /** The size of SQLite's own cache, if not the thread's usual one. */
  readonly cacheKib?: number | undefined;
  readonly view: VolumeView;
  readonly schemas: KnownSchemas;
  readonly readonlyReason: string | null;
  readonly isClone: boolean;
  readonly changeCounts: ChangeCounts;
  readonly statementBudget: StatementBudget;
  /** Returns the volume's default, for clients that have not set `PRAGMA foreign_keys`. */
  enforcesForeignKeys(): boolean;
  /** Returns true while commits must carry the fates of their rows. */
  recordsFates(): boolean;
  /** Absent in the main thread, which converts nothing. */
  readonly conversion?: {
    /** True if the newest state needs no conversion, or is being converted. */
    readonly mayWrite: boolean;
    noteWanted(): void;
  };
  readonly notes: VolumeNotes;
  readonly maxSize: MaxSize;
  readonly overlay: OverlayLimits;
}

/** The properties that a client and a handle must share for the handle to be lent to it. */
export interface HandleKind {
  readonly readonly: boolean;
  readonly role: SqlRole;
}

/** The client connection that a handle is lent to. */
export interface HandleUser {
  /** Identifies the client. A connection that is renewed gets another. */
  readonly client: symbol;
  readonly isClosing: boolean;
  /** The read point of an offloaded read, or null if the handle chooses its own. */
  readonly givenReadPoint: Lsn | null;
  readonly options: ConnectionOptions;
  holdsWriterLock(): boolean;
  /** Returns the reason to stop the statement, or null to continue. It is polled while SQLite runs. */
  stopReason(): SqlFailure | null;
  /** Called periodically while a statement occupies the thread, so that other clients can be served. */
  duringStep(): void;
}
