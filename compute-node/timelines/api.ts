/**
 * The timeline operations that SQL statements, the admin API and diffs use: points in time, clones,
 * snapshots, backtrack and drop. They are independent of any protocol. Each call either commits its change to
 * the registers, or changes nothing and rejects with a specific error code.
 */
import type { Lsn, VolumeId } from '../../src/log/lsn.ts';
import type { ReadPoint } from '../../src/log/run.ts';
import type { SettingsChange, SqlSettings, StoredSettings } from '../../src/register/settings.ts';
import type { PointInTime } from '../../src/timeline/point-in-time.ts';
import type { Engine } from '../engine/api.ts';

/** A resolved point in time. Its content never changes. */
export interface ResolvedPointInTime {
  readonly name: string;
  readonly point: ReadPoint;
  /**
   * The timestamp of the commit at the point, in microseconds since the Unix epoch, or null if nothing had
   * been committed by then.
   */
  readonly committedAtMicros: number | null;
}

/** A volume opened read-only at a point in time. */
export interface OpenedPointInTime extends ResolvedPointInTime {
  readonly engine: Engine;
  /** Releases this use. The engine stays open for a while for the next one. */
  release(): void;
}

/** How far back a volume can be read: its GC horizon (`floorLsn`) and the corresponding time. */
export interface HistoryWindow {
  readonly windowMs: number;
  readonly floorLsn: Lsn;
  /** The timestamp of the oldest readable commit, or null if there is none. */
  readonly oldestMicros: number | null;
  readonly newestLsn: Lsn;
  readonly newestMicros: number | null;
}

export interface Snapshot {
  readonly name: string;
  readonly volume: string;
  readonly lsn: Lsn;
  readonly committedAtMicros: number | null;
  /** Present if the snapshot is from before a reset or a deployment's switch, so that no backtrack reaches it. */
  readonly isOfEarlierVolume?: true;
}

export interface Clone {
  readonly name: string;
  readonly volume: VolumeId;
  readonly from: ResolvedPointInTime;
  /** When the clone is dropped automatically. Absent if it is not. */
  readonly expiresAtMicros?: number;
  /** Present if the cluster has a backup, which leaves the clone out because of its expiry. */
  readonly isBackedUp?: false;
}

export interface DropOptions {
  /** Drops the volume even if it has connections. */
  readonly force?: boolean;
  /** Drops the volume even if its backup lacks commits. */
  readonly skipBackup?: boolean;
  /** Drops the volume only if it has this id, so that a delayed request cannot drop the name's next volume. */
  readonly volume?: string | undefined;
}

export interface BacktrackOptions {
  /** Backtracks a global volume even if that may end a region's replication. */
  readonly force?: boolean;
  /** Identifies the command. If the volume's last backtrack had this key and the same aim, it is not repeated. */
  readonly once?: string | undefined;
  /** Repeats it nevertheless. */
  readonly again?: boolean;
  /** Goes back to where the volume was before its last backtrack, which must have had the key `once`. */
  readonly undo?: boolean | undefined;
}

export interface Backtracked {
  readonly name: string;
  readonly to: ResolvedPointInTime;
  /** The undo bookmark, `lsn:N`. A backtrack to it restores the state before this backtrack. */
  readonly undo: string;
  /** Present if nothing was done, because an earlier request with the same `once` has gone `to` this point in time. */
  readonly repeats?: { readonly to: string; readonly atMicros: number };
}

export interface VolumeSettings extends SqlSettings {
  readonly name: string;
  /** The volume's part in a deployment. Only a read of the settings has it. */
  readonly deployment?: 'live' | 'draft' | 'standby';
  /** See `Clone`. Only a read of the settings has it. */
  readonly isBackedUp?: false;
}

export interface VolumeNode extends StoredSettings {
  readonly name: string;
  readonly volume: VolumeId;
  /** The volume that this one was cloned from, or null. `name` is null if the parent has been dropped. */
  readonly parent: (ReadPoint & { readonly name: string | null }) | null;
  /**
   * The size of the volume's own data, and of the data that it shares with its ancestors, summed over all six
   * copies. Both are null if too few nodes responded.
   */
  readonly ownBytes: number | null;
  readonly sharedBytes: number | null;
  readonly windowMs: number;
  readonly snapshots: number;
  /** When the volume is dropped, unless it has clones or snapshots. Absent if it has no expiry. */
  readonly expiresAtMicros?: number;
  /** Present if the expiry has passed, and a snapshot, a clone, a deployment or another region keeps the volume. */
  readonly isOverdue?: true;
  /** Present if the volume is a masked copy, which has no parent. */
  readonly isMasked?: true;
  /** The name of a masked copy's source, unless that has been dropped. */
  readonly maskedFrom?: string | undefined;
  /** Present if clients cannot write to the volume. It completes "the volume …". */
  readonly readOnlyReason?: string;
}

export interface Timelines {
  /**
   * Resolves a point in time. A null `pointInTime` means now, and takes the volume over if it has no primary.
   * Rejects with IN_FUTURE, CLOCK_SKEW, BEFORE_CREATION, VOLUME_NOT_FOUND, SNAPSHOT_NOT_FOUND, GONE (outside
   * the window, which the error names) or CUT (no such LSN; the error names the nearest points).
   */
  resolve(name: string, pointInTime: PointInTime | null): Promise<ResolvedPointInTime>;
  /**
   * Opens a point in time read-only. Many can be open at once, and equal points share an engine. Rejects like
   * `resolve`, or with OVERLOADED.
   */
  open(name: string, pointInTime: PointInTime): Promise<OpenedPointInTime>;
  /**
   * Creates a clone that is writable at once. Rejects like `resolve`, or with VOLUME_EXISTS, CYCLE or
   * BAD_NAME.
   */
  clone(
    source: { readonly name: string; readonly pointInTime: PointInTime | null },
    newName: string,
    choices?: { readonly expiresInMs?: number | undefined; readonly backup?: boolean | undefined },
  ): Promise<Clone>;
  /** Moves a clone's expiry to `afterMs` from now, or removes it for null. Returns the new expiry. */
  changeExpiry(name: string, afterMs: number | null): Promise<number | null>;
  /**
   * Removes the name immediately, and later the data that no clone needs. Rejects with VOLUME_NOT_FOUND, or,
   * unless `force` is set, with IN_USE while the volume is in use on any node.
   */
  drop(name: string, options?: DropOptions): Promise<{ readonly name: string }>;
  /**
   * Rewinds the volume in place. Open sessions get BACKTRACKED, and their next statement works. Rejects like
   * `resolve`.
   */
  backtrack(name: string, to: PointInTime, options?: BacktrackOptions): Promise<Backtracked>;
  /** Rejects like `resolve`, or with SNAPSHOT_EXISTS or BAD_NAME. */
  createSnapshot(name: string, snapshot: string, pointInTime: PointInTime | null): Promise<Snapshot>;
  dropSnapshot(name: string, snapshot: string): Promise<Snapshot>;
  snapshots(name: string): Promise<readonly Snapshot[]>;
  settings(name: string): Promise<VolumeSettings>;
  /** Changes only the settings that `change` names. Rejects with VOLUME_NOT_FOUND. */
  changeSettings(name: string, change: SettingsChange, tenant?: VolumeId): Promise<VolumeSettings>;
  window(name: string): Promise<HistoryWindow>;
  /** Sets a window of up to 72 hours. It cannot restore collected history. Rejects with BAD_REQUEST. */
  setWindow(name: string, windowMs: number): Promise<HistoryWindow>;
  volumes(): Promise<readonly VolumeNode[]>;
}

export interface Preview extends Clone {
  /** The LSN of the volume's first point in time. A diff from there shows what has changed in it since. */
  readonly startLsn: Lsn;
  /** True if the volume has replaced another. */
  readonly wasReset: boolean;
  /** Sentences about emptied indexes, the copies of an unmasked predecessor, and a maximum size that stays. */
  readonly warnings: readonly string[];
}
