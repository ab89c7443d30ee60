/**
 * The seam between a volume's log client (writer core and its driver, on the main thread) and the SQL engine.
 * The engine hands over MTRs and asks for pages; it never waits for a quorum. Replies wait, in the session
 * layer, through `whenDurable` and `confirmReadable`.
 */
import type { TidemarkError } from '../../src/base/errors.ts';
import type { Now } from '../../src/env/env.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import type { Lsn, NodeId, PageNumber, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import type { Mtr } from '../../src/log/record.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import type { RegisterPlace } from '../../src/register/place.ts';
import type { ManifestValue, PgConfig, RetentionValue } from '../../src/register/values.ts';
import type { PagesChanged } from './pages-changed.ts';
import type { WriteObstacle } from './write-obstacle.ts';

/** What became of one MTR at hand-over: LSNs are given, records are on their way. */
export interface SubmittedMtr {
  readonly firstLsn: Lsn;
  readonly cpl: Lsn;
  readonly commitTimeMicros: number;
}

/** A change of one PG's members under way. */
export interface MemberChange {
  readonly pg: PgIndex;
  readonly from: readonly NodeId[];
  readonly to: readonly NodeId[];
  /**
   * proposing: its proposal is not committed yet. filling: the newcomers are being hydrated. ending: how it
   * ends is being committed.
   */
  readonly phase: 'proposing' | 'filling' | 'ending';
}

export interface VolumeLog {
  readonly volume: VolumeId;
  readonly name: string;
  readonly epoch: Epoch;
  /** LSN of the newest handed-over MTR (first − 1 of the run right after opening). */
  readonly headLsn: Lsn;
  readonly vdl: Lsn;

  /**
   * Gives LSNs to the MTR's records, in order, the last one the CPL (so cpl = headLsn before +
   * changes.length), and sends them. Synchronous. Throws DEPOSED when the term is over, TOO_LARGE past LAL /
   * 2 records, OVERLOADED when called while `writable` is false and the queue bound is reached.
   *
   * `inLine`: so many stood in line for the writer lock when it was made.
   */
  submit(mtr: Mtr, inLine?: number): SubmittedMtr;

  /**
   * False while the engine should not start another write transaction (backpressure, LAL, or a quorum missing
   * past the limit).
   */
  readonly writable: boolean;
  /** Why records do not get on, as far as it is known; null: nothing is known to be in their way. */
  readonly obstacle: WriteObstacle | null;
  /**
   * Resolves when writable; rejects NO_QUORUM or DISK_FULL after `timeoutMs`, DEPOSED when the term is over.
   */
  whenWritable(timeoutMs: number): Promise<void>;

  /**
   * Resolves when VDL ≥ lsn. Rejects OUTCOME_UNKNOWN after the commit timeout, DEPOSED when this writer can
   * harden nothing any more. The next writer may still recover what was handed over: a client whose commit
   * that was must be told that its outcome is unknown.
   *
   * `isPatient`: nobody but who asks stands still meanwhile, so that the records may wait for others to travel
   * with (write/writer-turns.ts).
   */
  whenDurable(lsn: Lsn, isPatient?: boolean): Promise<void>;

  /**
   * Resolves when it is proven that no newer writer had been able to serve before this call: at once under a
   * read lease, else by three segments that confirm the epoch in requests sent after the call. Rejects
   * DEPOSED or NO_QUORUM.
   */
  confirmReadable(): Promise<void>;

  /**
   * Newest versions visible at `at` (≤ VDL), in the order asked. Rejects GONE, NO_QUORUM (nobody could
   * serve), DEPOSED.
   */
  readPages(at: Lsn, pages: readonly PageNumber[]): Promise<readonly PageVersion[]>;

  /** The lowest read point this compute node still reads at; holds the floor. */
  reportReadPoint(lowest: Lsn): void;

  /** Called after every advance of VDL. Returns the unsubscriber. */
  onVdl(listener: (vdl: Lsn) => void): () => void;
  /**
   * Called once when the term is over for good (a higher epoch is proven): the engine's state is ahead of the
   * truth, throw it away.
   */
  onDeposed(listener: (reason: Error) => void): () => void;

  status(): VolumeLogStatus;
  /** Waits for what was handed over to harden (bounded), releases the lease promises, stops. */
  close(): Promise<void>;
}

/** Of a volume that another compute node writes to. */
export interface OthersChanges {
  /** Called before VDL covers them. */
  onChanges(listener: (changed: PagesChanged) => void): () => void;
}

/** What others do with an open volume, beside what the engine does. */
export interface AdministeredLog extends VolumeLog {
  /** Each MTR, as it is handed over. */
  onSubmitted(listener: (mtr: Mtr, submitted: SubmittedMtr) => void): () => void;
  /** Called once, whatever ended it: another writer, a drop, its closing here. */
  onEnded(listener: (reason: TidemarkError) => void): () => void;
  readonly members: VolumeMembers;
  readonly past: VolumePast;
}

/** What naming a moment of the volume takes (src/timeline/resolve-moment.ts). */
export interface VolumePast {
  /** As committed. */
  readonly manifest: ManifestValue;
  /** Where its registers were when it was opened: tombstones lead on from there. */
  readonly registers: RegisterPlace;
  /** The newest commit stamp given out, or the head run's opening. */
  readonly lastCommitMicros: number;
  /** With this SCL a segment surely holds all that a read at `at` (≤ VDL) needs. */
  requiredScl(pg: PgIndex, at: Lsn): Lsn;
  /**
   * Holds the floor at or below `lsn` for so long: `holder` reads there. Asked again it lasts from then on; 0
   * lets go.
   */
  holdReadPoint(holder: string, lsn: Lsn, forMs: number): void;
  /**
   * Resolves when a write quorum of every PG has been told the VDL of now and has it on disk, or after a
   * while.
   */
  announce(): Promise<void>;
  /** The retention register was changed by somebody else than the writer. */
  noteRetention(committed: RetentionValue): void;
  /** The first time since the last call that the newest stamp was ahead of the clock; null if it was not. */
  takeStampsAhead(): StampsAhead | null;
  /** `lsn` was durable `windowMs` ago. */
  noteWindowStart(lsn: Lsn, windowMs: number): void;
  /** The LSN and stamp of what the volume showed at that time; null if it did not exist yet. */
  stateAt(micros: number): Promise<{ readonly lsn: Lsn; readonly micros: number } | null>;
}

/** The nodes that keep a volume, and how they change. */
export interface VolumeMembers {
  /** As committed. */
  readonly pgs: readonly PgConfig[];
  readonly changes: readonly MemberChange[];
  /**
   * The six of `pg` are to become `proposed`; goes on by itself. Throws BAD_REQUEST, CHANGE_UNDER_WAY,
   * NODE_NOT_FOUND, DEPOSED.
   */
  propose(pg: PgIndex, proposed: readonly NodeId[]): void;
  /**
   * Takes the change under way back. Throws BAD_REQUEST when there is none, CHANGE_UNDER_WAY when it is being
   * ended already.
   */
  revert(pg: PgIndex): void;
  /** Where the volume's registers are. */
  readonly registers: RegisterPlace;
  /**
   * Moves both; the name is the directory's to change. Asked for again it goes on where it had stopped.
   * Rejects NO_QUORUM, DEPOSED.
   */
  moveRegisters(members: readonly NodeId[]): Promise<RegisterPlace>;
}

export interface StampsAhead {
  readonly stampMicros: number;
  readonly at: Now;
}

export interface VolumeLogStatus {
  readonly volume: VolumeId;
  readonly name: string;
  readonly epoch: Epoch;
  readonly vcl: Lsn;
  readonly vdl: Lsn;
  readonly headLsn: Lsn;
  readonly floor: Lsn;
  readonly hasReadLease: boolean;
  /** How far the newest commit stamp is ahead of the clock. Absent while the clock is in order. */
  readonly stampsAheadMs?: number;
  readonly pgCount: number;
  /** Redo sealed since the volume was opened here: what each of six segments is sent once. */
  readonly redoBytes: number;
  /** There while no write can begin, and it is known why. */
  readonly obstacle: WriteObstacle | null;
  readonly nodes: readonly {
    readonly nodeId: string;
    readonly az: string;
    readonly address: string;
    readonly connected: boolean;
    readonly lagRecords: number;
    readonly queuedBytes: number;
    /** Exponential averages of acknowledgement and page-read latency, null before the first. */
    readonly ackLatencyMs: number | null;
    readonly readLatencyMs: number | null;
    readonly scls: readonly { readonly pg: number; readonly scl: Lsn }[];
    /** Of the newest records sent to it; null: it takes them. */
    readonly refusal: { readonly code: string; readonly message: string } | null;
  }[];
}
