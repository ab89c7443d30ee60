/**
 * Handles what "synced" means on each platform. On Linux and the BSDs, synced data is on the disk. On macOS
 * it has only reached the drive's cache, which a power failure empties. Node's `sync` and `datasync` flush
 * that cache (F_FULLFSYNC), but `O_DSYNC` and LevelDB do not. Windows cannot sync a directory, so a created
 * or renamed file is never certain to survive.
 */
import { constants } from 'node:fs';
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { sync } from '../../src/adapters/durable-files.ts';

/**
 * Returns whether a write to a file opened with O_DSYNC is on the disk when it returns. If not, a sync must
 * follow.
 */
export function isSyncedByWrite(platform: NodeJS.Platform, flag: number | undefined): boolean {
  return flag !== undefined && platform !== 'darwin';
}

export const IS_SYNCED_BY_WRITE = isSyncedByWrite(process.platform, constants.O_DSYNC);

/** Flushes the cache of the drive that holds `directory`, so that all earlier syncs are on the disk. */
export async function finishSyncs(directory: string, platform = process.platform): Promise<void> {
  if (platform === 'darwin') await sync(directory);
}

/** Throws UNSUPPORTED on a platform where a storage node cannot guarantee durability. */
export function checkSystem(logger: Logger, platform = process.platform): void {
  if (platform === 'win32') {
    throw new TidemarkError(
      'UNSUPPORTED',
      'storage nodes do not run on Windows, which cannot sync a directory',
      {
        nextStep: 'Run them in WSL 2 or in Docker; clients run anywhere.',
      },
    );
  }
  if (platform === 'darwin') {
    logger.log(
      'warn',
      'on macOS a power failure can damage the store of a storage node; the node then repairs it from nodes on other machines',
    );
  }
}
