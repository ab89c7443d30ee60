/**
 * What the main thread and a volume's SQL threads say to each other. Each side collects messages and posts them as
 * one array per turn. Within the process only: both sides are always of the same build.
 *
 * Order matters in one place: an MTR is posted before every output that depends on it.
 */
import type { ScratchKey } from '../../src/adapters/encryption/scratch-file.ts';
import type { ErrorCode } from '../../src/base/errors.ts';
import { KIB } from '../../src/base/limits.ts';
import type { Lsn } from '../../src/log/lsn.ts';
import type { WriteObstacle } from '../log/write-obstacle.ts';
import type {
  ChangesetOutcome,
  ConflictPolicy,
  EngineLimits,
  ProgramEvent,
  SqlError,
  SqlRole,
  StatementDescription,
  Statement,
  Step,
} from './api.ts';
import type { ClientMemory } from './client-memory.ts';
import type { Patches } from './patches.ts';
import type { ThreadUse } from './statement-use.ts';
import type { SharedPagesBuffers } from './shared-pages.ts';
import type { SharedBuffers } from './shared-state.ts';
import type { SqliteModule } from './sqlite-module.ts';
import type { MessagePort } from 'node:worker_threads';

/** Given to the worker at its start: it loads SQLite and waits for its setup. */
export interface EngineStart {
  readonly kind: 'engine';
  /** Nobody waits for it yet. */
  readonly isSpare: boolean;
  /** null: it compiles SQLite itself. */
  readonly sqlite: SqliteModule | null;
  /** Gets a `Loaded` once SQLite is there. */
  readonly loaded: MessagePort;
}

export interface Loaded {
  readonly sqlite: SqliteModule;
}

/**
 * What a thread does for its volume: the writer runs all clients' programs; readers run single reads of
 * theirs that take long.
 */
export type ThreadRole = 'writer' | 'reader';

/** The first message to it, and again after each `retire`. */
export interface WorkerSetup {
  readonly role: ThreadRole;
  readonly shared: SharedBuffers;
  readonly pages: SharedPagesBuffers;
  /** Page answers arrive here, so that the worker can take them in the middle of a statement. */
  readonly pagePort: MessagePort;
  readonly headLsn: Lsn;
  readonly limits: EngineLimits;
  /** Shown by PRAGMA database_list. */
  readonly databaseName: string;
  /** What a write is refused with; null: SQLite's own words. */
  readonly readonlyReason: string | null;
  /** By another compute node; this one only reads. */
  readonly isWrittenElsewhere: boolean;
  /** For all who do not say otherwise. */
  readonly enforcesForeignKeys: boolean;
}

/**
 * Given to a worker that looks at a database file before it is imported, and makes it fit. The file itself
 * stays as it is.
 */
export interface CheckSetup {
  readonly kind: 'check';
  readonly filePath: string;
  /** Of a scratch file; null: it is read as it lies there. */
  readonly scratch: ScratchKey | null;
  /** The scratch file to write it to, in our format; null: its pages can be taken as they are. */
  readonly convertTo: { readonly path: string; readonly key: Uint8Array } | null;
  /** SQLite's quick check reads all of it. */
  readonly isReadWhole: boolean;
  /** Indexes are held against their tables, too. */
  readonly isThorough?: boolean;
  /** Virtual tables whose modules are not here are left out. */
  readonly isPartial: boolean;
}

/** Its one answer. */
export type CheckResult =
  | {
      readonly kind: 'fits';
      readonly pages: number;
      /** To be put over them. */
      readonly patches: Patches;
      /** What will not work here, in sentences. */
      readonly notes: readonly string[];
      /** The notes about rows that break their table's declaration. They also apply to a restore. */
      readonly rowWarnings: readonly string[];
    }
  | {
      readonly kind: 'refused';
      readonly code: ErrorCode;
      /** What stands against it, after the file's name. */
      readonly why: string;
      readonly nextStep: string;
    };

export type ProgramSource =
  | { readonly kind: 'steps'; readonly steps: readonly Step[] }
  | { readonly kind: 'script'; readonly sql: string }
  | { readonly kind: 'describe'; readonly sql: string }
  | { readonly kind: 'changeset'; readonly changeset: Uint8Array; readonly policy: ConflictPolicy };

/**
 * A statement that only reads, for another thread to run as its own would: at the same read point, which the
 * first thread holds meanwhile, and with what its client remembers.
 */
export interface OffloadedRead {
  readonly connection: number;
  readonly slot: number;
  readonly run: number;
  /** Its place in the program. */
  readonly step: number;
  readonly statement: Statement;
  readonly readPoint: Lsn;
  /** The schema's version there, by the writer's count. */
  readonly schema: number;
  readonly client: ClientMemory;
  /** Until its transaction's time is up; null: it is in none. */
  readonly timeLeftMs: number | null;
  /** It has taken long before; false: its own thread is busy with another statement. */
  readonly isLong: boolean;
}

/** 'refused', 'returned': nothing was run, since no other thread can run it, or its own has time again. */
export type ReadOutcome = 'ok' | 'error' | 'refused' | 'returned';

export interface ReadEnded {
  readonly kind: 'read-ended';
  readonly connection: number;
  readonly run: number;
  readonly outcome: ReadOutcome;
  /** Of the statement itself; null: it never began. */
  readonly tookMs: number | null;
}

/** Of a program's output: posted and not given out yet. Past it the program waits for its client. */
export const MAX_UNGIVEN_BYTES = 512 * KIB;

export type ToWorker =
  /** The connection's SQLite handle is opened at its first program. */
  | {
      readonly kind: 'connect';
      readonly connection: number;
      readonly slot: number;
      readonly readonly: boolean;
      readonly role: SqlRole;
    }
  | {
      readonly kind: 'run';
      readonly connection: number;
      readonly run: number;
      readonly source: ProgramSource;
    }
  /**
   * The program is to stop: not started, it is dropped; running, it is interrupted. It still answers with
   * `done`.
   */
  | { readonly kind: 'cancel'; readonly connection: number; readonly run: number }
  /** `bytes` of the program's output were given out. */
  | { readonly kind: 'credit'; readonly connection: number; readonly run: number; readonly bytes: number }
  /** To a reader. */
  | { readonly kind: 'read'; readonly read: OffloadedRead }
  /** To the thread that it came from. */
  | ReadEnded
  /** Another user has the connection, which is idle and outside of a transaction. */
  | { readonly kind: 'renew'; readonly connection: number }
  /** Rolls back and gives the handle back, after a program that is running was stopped. */
  | { readonly kind: 'disconnect'; readonly connection: number }
  /** Something the worker waits for (VDL, room for MTRs, writability) has changed. */
  | { readonly kind: 'news' }
  /** The volume's settings have changed. */
  | { readonly kind: 'settings'; readonly enforcesForeignKeys: boolean }
  /** Why the volume takes no writes, while it takes none; null: not known, or over. */
  | { readonly kind: 'obstacle'; readonly obstacle: WriteObstacle | null }
  /** Takes the writer lock for an import and checks that the database is empty. */
  | { readonly kind: 'import-begin' }
  /** The import is over, done or not; everything up to `headLsn` is durable. */
  | { readonly kind: 'import-end'; readonly headLsn: Lsn }
  /** Overwrites with zeros those of the pages that lie beyond the database's end. */
  | { readonly kind: 'erase'; readonly pages: readonly number[] }
  /** The volume was closed. Last message about it. */
  | { readonly kind: 'retire' };

export interface ProgramDone {
  readonly isAutocommit: boolean;
  readonly holdsWriterLock: boolean;
  /** Temporary tables, or settings of its own. Absent: none. */
  readonly hasState?: boolean;
  /** The transaction was rolled back, and the client has not ended it yet. Absent: no. */
  readonly isLost?: boolean;
  /** A script's, a description's or a changeset's error. */
  readonly error: SqlError | null;
  readonly description: StatementDescription | null;
  /** Of a script. */
  readonly use?: ThreadUse;
  /** What became of a changeset. */
  readonly changeset: ChangesetOutcome | null;
}

export type FromWorker =
  | { readonly kind: 'ready' }
  /** One MTR, packed (mtr-packing.ts), and the program that made it. `cpl` is what the worker counts on. */
  | {
      readonly kind: 'mtr';
      readonly connection: number;
      readonly run: number;
      readonly cpl: Lsn;
      readonly changes: Uint8Array<ArrayBuffer>;
      /** Clients that stood in line for the writer lock when it was made. */
      readonly inLine: number;
    }
  | {
      readonly kind: 'output';
      readonly connection: number;
      readonly run: number;
      readonly events: readonly ProgramEvent[];
      /** What the output tells is durable once this is. */
      readonly lsn: Lsn;
      /** Highest CPL that the client has written or seen; absent: the same. */
      readonly seenLsn?: Lsn;
      /** True when something in it is not covered by an MTR that the same program made afterwards. */
      readonly needsConfirmation: boolean;
      /** Size of the events for flow control. */
      readonly bytes: number;
      /** Its rows have a negative zero or exact text, which packing would change. Absent: they do not. */
      readonly hasUnpackableValue?: boolean;
      /** On the program's last output. */
      readonly done: ProgramDone | null;
    }
  /** To be run in another thread, which gives out what comes of it; the program waits for its end. */
  | { readonly kind: 'offload'; readonly read: OffloadedRead }
  /** The statement that kept the thread is over: what was given away only for that may come back. */
  | { readonly kind: 'has-time' }
  /** By a reader, after the last output of it. */
  | ReadEnded
  | { readonly kind: 'disconnected'; readonly connection: number }
  /** A transaction ended without the client: its time was up. */
  | { readonly kind: 'transaction-lost'; readonly connection: number }
  | { readonly kind: 'fetch'; readonly request: number; readonly at: Lsn; readonly pages: readonly number[] }
  | {
      readonly kind: 'import-ready';
      readonly error: { readonly code: ErrorCode; readonly message: string } | null;
      /** Of the present page 1, 0 without one: the imported one must differ. */
      readonly schemaCookie: number;
    }
  | { readonly kind: 'import-ended' }
  | { readonly kind: 'erased'; readonly isDone: boolean }
  /** Nothing of the volume is left, and the thread may get another one; false: it is to be ended. */
  | { readonly kind: 'retired'; readonly isReusable: boolean }
  /** A bug or an unusable state: nothing the worker says afterwards counts. */
  | { readonly kind: 'failed'; readonly message: string; readonly stack: string | null };

/** On the page port. */
export type PageAnswer =
  | {
      readonly request: number;
      readonly error: null;
      readonly at: Lsn;
      readonly pages: readonly number[];
      /** Version of each page, 0: never written. */
      readonly lsns: readonly number[];
      /** The pages' bytes one after another; none for those never written. */
      readonly data: Uint8Array<ArrayBuffer>;
    }
  | {
      readonly request: number;
      readonly error: { readonly code: ErrorCode; readonly message: string };
    };
