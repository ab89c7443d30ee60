/**
 * The interface between a volume's log client (the writer core and its driver, on the main thread) and the
 * SQL engine. The engine submits MTRs and requests pages, and never waits for a quorum. The session layer
 * holds back responses with `whenDurable` and `confirmReadable`.
 */
import type { TidemarkError } from '../../src/base/errors.ts';
import type { Now } from '../../src/env/env.ts';
import type { Epoch } from '../../src/log/epoch.ts';
import type { Lsn, NodeId, PageNumber, PgIndex, VolumeId } from '../../src/log/lsn.ts';
import type { Mtr, PageChange } from '../../src/log/record.ts';
import type { PageVersion } from '../../src/messages/pages.ts';
import type { RegisterPlace } from '../../src/register/place.ts';
import type { ManifestValue, PgConfig, RetentionValue } from '../../src/register/values.ts';
import type { TracedCommit } from './commit-trace.ts';
import type { PagesChanged } from './pages-changed.ts';
import type { WriteObstacle } from './write-obstacle.ts';

/** The result of submitting an MTR. Its records have LSNs but are not durable yet. */
export interface SubmittedMtr {
  readonly firstLsn: Lsn;
  readonly cpl: Lsn;
  readonly commitTimeMicros: number;
}

/** An MTR that is too large for memory. */
export interface LargeMtr {
  /** The number of changes in all parts together. */
  readonly count: number;
  readonly highestPage: number;
  /** The changes in order. The log asks for a part only when it has taken the previous one. */
  readonly parts: AsyncIterable<readonly PageChange[]> | Iterable<readonly PageChange[]>;
}

/** A large MTR whose last record has been submitted. The log has not kept its changes. */
export interface SubmittedSpan extends SubmittedMtr {
  readonly highestPage: number;
  /** Each PG's last record at the CPL, by PG index. */
  readonly tails: readonly Lsn[];
}

/** A membership change in progress for one PG. */
export interface MemberChange {
  readonly pg: PgIndex;
  readonly from: readonly NodeId[];
  readonly to: readonly NodeId[];
  /**
   * In `proposing` the proposal is not committed yet. In `filling` the newcomers are being hydrated. In
   * `ending` the outcome is being committed.
   */
  readonly phase: 'proposing' | 'filling' | 'ending';
}

export interface VolumeLog {
  readonly volume: VolumeId;
  readonly name: string;
  readonly epoch: Epoch;
  /** The LSN of the newest submitted MTR. Right after opening, it is the run's first − 1. */
  readonly headLsn: Lsn;
  readonly vdl: Lsn;

  /**
   * Synchronously assigns consecutive LSNs to the MTR's records and queues them for sending. The last record
   * is the CPL, so cpl = previous headLsn + changes.length. Throws DEPOSED if the epoch has ended, TOO_LARGE
   * above LAL / 2 records, and OVERLOADED if `writable` is false and the queue limit is reached.
   *
   * `inLine` is the number of transactions that were queued for the writer lock at the commit.
   */
  submit(mtr: Mtr, inLine?: number): SubmittedMtr;

  /**
   * Sends an MTR of any size inside a span (src/log/span.ts). Resolves when its last record
   * is submitted. Until then `headLsn` does not move, and `submit` throws OVERLOADED. If it rejects, the MTR
   * will never be durable, and the caller must close the log.
   */
  submitLarge(mtr: LargeMtr): Promise<SubmittedMtr>;

  /** Observes the MTR that will end at `cpl`. Call it before that is submitted. A read-only log lacks it. */
  trace?(cpl: Lsn): TracedCommit;

  /**
   * False while the engine should not start a write transaction: under backpressure, near the LAL, or when a
   * quorum has been missing for too long.
   */
  readonly writable: boolean;
  /** The known reason why records are not becoming durable, or null if none is known. */
  readonly obstacle: WriteObstacle | null;
  /**
   * Resolves once the log is writable. Rejects with NO_QUORUM or DISK_FULL after `timeoutMs`, and with
   * DEPOSED if the epoch has ended.
   */
  whenWritable(timeoutMs: number): Promise<void>;

  /**
   * Resolves when VDL ≥ lsn. Rejects with OUTCOME_UNKNOWN after the commit timeout, and with DEPOSED if this
   * writer can no longer make records durable. The next writer may still recover a submitted commit, so its
   * client must be informed that the outcome is unknown.
   *
   * `allowsDelay` means that the wait blocks only the caller, so the records may wait for a group commit
   * (cluster/group-commit.ts).
   */
  whenDurable(lsn: Lsn, allowsDelay?: boolean): Promise<void>;

  /**
   * Resolves once it is proven that no newer writer could have served before this call. Under a read lease it
   * resolves immediately; otherwise three segments must confirm the epoch in requests sent after the call.
   * Rejects with DEPOSED or NO_QUORUM.
   */
  confirmReadable(): Promise<void>;

  /**
   * Returns the newest page versions visible at `at` (≤ VDL), in the requested order. Rejects with GONE,
   * DEPOSED, or NO_QUORUM if no segment could serve them.
   */
  readPages(at: Lsn, pages: readonly PageNumber[]): Promise<readonly PageVersion[]>;

  /** Reports the lowest read point still in use on this compute node, which holds back the GC horizon. */
  reportReadPoint(lowest: Lsn): void;

  /** Calls `listener` after every advance of the VDL. Returns a function that unsubscribes. */
  onVdl(listener: (vdl: Lsn) => void): () => void;
  /**
   * Calls `listener` once when the epoch has ended for good (a higher epoch is proven). The engine's state
   * may then be ahead of the durable log and must be discarded.
   */
  onDeposed(listener: (reason: Error) => void): () => void;

  status(): VolumeLogStatus;
  /**
   * Waits a bounded time for submitted MTRs to become durable, releases the lease promises, and stops. With
   * `mayKeepLeases`, a resting log stops at once, and its leases expire.
   */
  close(mayKeepLeases?: boolean): Promise<void>;
}

/** The change notifications of a volume that another compute node writes to. */
export interface RemoteChanges {
  /** Calls `listener` with changed pages before the VDL covers them. */
  onChanges(listener: (changed: PagesChanged) => void): () => void;
}

/** The operations on an open volume that components other than the engine need. */
export interface AdministeredLog extends VolumeLog {
  /** Calls `listener` for each ordinary MTR as it is submitted. */
  onSubmitted(listener: (mtr: Mtr, submitted: SubmittedMtr) => void): () => void;
  /** Calls `listener` for each large MTR as its last record is submitted. */
  onSpanSubmitted(listener: (submitted: SubmittedSpan) => void): () => void;
  /** Calls `listener` once when the log ends for any reason: another writer, a drop or a local close. */
  onEnded(listener: (reason: TidemarkError) => void): () => void;
  /** The newest heartbeat in which a read quorum accepted this epoch. It rises while they respond at all. */
  readonly confirmedSequence: number;
  readonly members: VolumeMembers;
  readonly past: VolumePast;
  /** Runs `work`, which closes this log and opens the next. Other nodes leave the volume alone meanwhile. */
  whileReopening<T>(work: () => Promise<T>): Promise<T>;
}

/** The log of a closed volume, opened without an engine for maintenance. */
export interface LogLoan {
  readonly log: Promise<AdministeredLog>;
  /** True once the volume is wanted for something else, or the log has ended. */
  readonly isOver: boolean;
  /** Closes the log. It never rejects. */
  end(): Promise<void>;
}

/** What is needed to resolve a point in time of the volume (src/timeline/resolve-point-in-time.ts). */
export interface VolumePast {
  /** The committed manifest. */
  readonly manifest: ManifestValue;
  /** The last known location of the volume's registers. Tombstones lead from there to any later one. */
  readonly registers: RegisterPlace;
  /** The newest commit timestamp assigned, or the one recorded when the head run was opened. */
  readonly lastCommitMicros: number;
  /** Returns an SCL that guarantees that a segment can serve a read at `at` (≤ VDL). */
  requiredScl(pg: PgIndex, at: Lsn): Lsn;
  /**
   * Keeps the GC horizon at or below `lsn` for `forMs`, on behalf of the reader `primary`. Another call
   * restarts the period, and 0 releases the hold.
   */
  holdReadPoint(primary: string, lsn: Lsn, forMs: number): void;
  /** Resolves when a write quorum of every PG has the current VDL on disk. Rejects with NO_QUORUM, or with UNAVAILABLE if the log ends. */
  announce(): Promise<void>;
  /** Notifies the writer that another component has changed the retention register. */
  noteRetention(committed: RetentionValue): void;
  /** Returns the first case since the last call of the newest timestamp being ahead of the clock, or null. */
  takeStampsAhead(): StampsAhead | null;
  /** Records that `lsn` was durable `windowMs` ago. */
  noteWindowStart(lsn: Lsn, windowMs: number): void;
  /** Returns the LSN and timestamp of the volume's state at that time, or null if it did not exist yet. */
  stateAt(micros: number): Promise<{ readonly lsn: Lsn; readonly micros: number } | null>;
}

/** The storage nodes that hold a volume, and the operations that change them. */
export interface VolumeMembers {
  /** The committed PG configurations. */
  readonly pgs: readonly PgConfig[];
  readonly changes: readonly MemberChange[];
  /**
   * Starts changing the members of `pg` to `proposed`. The change completes in the background. Throws
   * BAD_REQUEST, CHANGE_UNDER_WAY, NODE_NOT_FOUND or DEPOSED.
   */
  propose(pg: PgIndex, proposed: readonly NodeId[]): void;
  /**
   * Reverts the change in progress. Throws BAD_REQUEST if there is none, and CHANGE_UNDER_WAY if it is
   * already completing.
   */
  revert(pg: PgIndex): void;
  /** The current location of the volume's registers. */
  readonly registers: RegisterPlace;
  /**
   * Moves both registers to `members`. The directory must update the name separately. A repeated call resumes
   * an interrupted move. Rejects with NO_QUORUM or DEPOSED.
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
  /** The bytes of redo packed into boxcars since opening. Each of the six segments receives them once. */
  readonly redoBytes: number;
  /** The known reason why no write can begin, or null. */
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
    /** The node's refusal of the latest records sent to it, or null if it accepts them. */
    readonly refusal: { readonly code: string; readonly message: string } | null;
  }[];
}
