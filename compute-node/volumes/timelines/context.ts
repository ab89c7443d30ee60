/** What the operations on timelines share. */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { Clock, Random, Timers } from '../../../src/env/env.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import type { StorageLinks } from '../../cluster/io/storage-links.ts';
import type { OpenVolumes } from '../open.ts';
import type { HolderAccess } from './holder-access.ts';

/** What backups have to hear of. None of it rejects, or takes long. */
export interface BackupHooks {
  /** The volume is new, or its snapshots or settings are. */
  onChanged(name: string): void;
  beforeDrop(name: string): Promise<void>;
  afterDrop(name: string): Promise<void>;
}

export interface TimelineContext {
  /** Absent: none are made. */
  readonly backups?: BackupHooks;
  readonly directory: VolumeDirectory;
  /** Of this compute node. */
  readonly volumes: OpenVolumes;
  /** Other compute nodes. */
  readonly holders: HolderAccess;
  readonly clients: StorageNodeClients;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
}
