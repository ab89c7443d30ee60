/** The parts of a compute node that timelines, and the features that build on them, share. */
import type { Random } from '../../src/env/env.ts';
import type { VolumeId } from '../../src/log/lsn.ts';
import type { VolumeMode } from '../../src/register/mode.ts';
import type { NamedVolume, VolumeDirectory } from '../cluster/io/directory.ts';
import type { Runtime } from '../cluster/io/environment.ts';
import type { StorageNodeClients } from '../cluster/io/registers.ts';
import type { StorageLinks } from '../cluster/io/storage-links.ts';
import type { OpenVolumes } from '../volumes/open.ts';
import type { PrimaryAccess } from './primary-access.ts';
import type { BlockChecks } from '../session/block-checks.ts';

/** How the core notifies the features, which it may not import. */
export interface VolumeListener {
  /** A volume was created, or its snapshots or settings have changed. */
  onChanged?(name: string): void;
  /** A volume has been given one of the PURPOSE_MARKS. */
  onMarked?(named: NamedVolume, purposeMark: number): void;
  /** A drop is about to be refused if the volume has connections, so the listener closes its idle ones. */
  onDropWanted?(name: string): Promise<void>;
  /** A volume whose deployment ends by itself is about to be dropped. Rejects with VOLUME_HELD unless this is its primary. */
  onDropOfDeployed?(name: string, skipBackup: boolean): Promise<unknown>;
  /** A volume has lost its name, and its data is about to go. Never rejects. */
  onUnnamed?(named: NamedVolume): Promise<void>;
  /** What this node has cached for these volumes can be deleted. */
  onGone?(isDropped: (volume: VolumeId) => boolean): void;
}

/** What a drop and a shutdown need from a service that keeps copies of volumes. */
export interface BackupHooks {
  /** A volume was created, or its snapshots or settings have changed. */
  onChanged(name: string): void;
  /** Returns true if the volume gets no backup because it was made to expire. */
  isLeftOut?(named: NamedVolume): Promise<boolean>;
  /** Returns true once the volume's backup has all its commits, or false if it does not get there. */
  catchUpAnywhere(name: string): Promise<boolean>;
  /** Repeats `catchUpAnywhere` until `signal` aborts or the backup fails. No other step takes long. */
  catchUpPatiently(name: string, signal: AbortSignal): Promise<boolean>;
  /** Rejects with BACKUP_BEHIND unless the backup gets all the volume's commits. No other step rejects. */
  beforeDrop(name: string): Promise<void>;
  /** `backupName` is given for the standby of a deployment. */
  afterDrop(name: string, backupName?: string): Promise<void>;
  /** Deletes the backup of a dropped volume that was never written to. */
  discardEmpty?(name: string, volume: VolumeId): Promise<void>;
  /** Ends the work that would open volumes. */
  stop(timeoutMs: number): Promise<void>;
  /** Waits for the last uploads, after the volumes are closed. */
  finish(timeoutMs: number): Promise<void>;
}

export interface ComputeContext extends Runtime {
  /** Absent if backups are disabled. */
  readonly backups?: BackupHooks;
  readonly listeners: readonly VolumeListener[];
  /** Reads a volume's stored mode. Absent where no volume can have one. */
  readonly readMode?: (volume: VolumeId) => Promise<VolumeMode>;
  /** Reads a database's size in bytes, without opening the volume. */
  readonly readSize?: (named: NamedVolume) => Promise<number>;
  /** Absent where no volume can be blocked. */
  readonly blocks?: BlockChecks | undefined;
  readonly directory: VolumeDirectory;
  /** The volumes that are open on this compute node. */
  readonly volumes: OpenVolumes;
  /** The client for requests to primaries on other compute nodes. */
  readonly primaries: PrimaryAccess;
  readonly clients: StorageNodeClients;
  readonly links: StorageLinks;
  readonly random: Random;
}
