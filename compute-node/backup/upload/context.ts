/** What the parts share that keep a volume's backup. */
import type { Logger } from '../../../src/adapters/logger.ts';
import type { BackupLimits } from '../../../src/backup/limits.ts';
import type { Crc32 } from '../../../src/base/crc32.ts';
import type { Clock, Random, Timers } from '../../../src/env/env.ts';
import type { VolumeDirectory } from '../../cluster/io/directory.ts';
import type { StorageNodeClients } from '../../cluster/io/registers.ts';
import type { StorageLinks } from '../../cluster/io/storage-links.ts';
import type { Archive } from '../archive/archive.ts';
import type { ArchivePlace } from '../archive/volume-archive.ts';

export interface TrialOutcome {
  /** null: all was well. */
  readonly problem: string | null;
  /** Pieces that could not be read. */
  readonly damaged: readonly string[];
}

export interface BackupContext {
  readonly archive: Archive;
  readonly limits: BackupLimits;
  /** What is stamped at or before `horizon()` has expired. */
  readonly retention: { horizon(): Promise<number> };
  /** Restores the newest state, and checks it. `readsAll`: and reads every other piece. Rejects when that could not be tried. */
  readonly tryRestore: (place: ArchivePlace, readsAll: boolean) => Promise<TrialOutcome>;
  readonly directory: VolumeDirectory;
  readonly clients: StorageNodeClients;
  readonly links: StorageLinks;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly crc32: Crc32;
  readonly logger: Logger;
}
