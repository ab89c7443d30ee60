/**
 * What systems mean by "synced". On Linux and the BSDs it is on the disk. On macOS a synced write has reached
 * the drive, whose own cache a power cut empties; Node's `sync` and `datasync` go on from there
 * (F_FULLFSYNC), `O_DSYNC` and LevelDB do not. Windows cannot sync a directory, without which no file that
 * was made or renamed is sure to be there.
 */
import { constants } from 'node:fs';
import type { Logger } from '../../src/adapters/logger.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { sync } from '../../src/adapters/durable-files.ts';

/**
 * A write to a file that was opened with O_DSYNC is on the disk when it returns. Elsewhere a sync has to
 * follow.
 */
export function isSyncedByWrite(platform: NodeJS.Platform, flag: number | undefined): boolean {
  return flag !== undefined && platform !== 'darwin';
}

export const IS_SYNCED_BY_WRITE = isSyncedByWrite(process.platform, constants.O_DSYNC);

/** All that others have synced on the drive of `directory` is on the disk when this returns. */
export async function finishSyncs(directory: string, platform = process.platform): Promise<void> {
  if (platform === 'darwin') await sync(directory);
}

/** Throws UNSUPPORTED where a storage node could keep no promise. */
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
      'on macOS a power cut can damage the store of a storage node: it mends itself from nodes on other machines',
    );
  }
}
