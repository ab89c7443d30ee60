/** Prepares the directory of a compute node's scratch files when the node starts. */
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Logger } from '../../../src/adapters/logger.ts';
import { removeAbandonedFolders } from './temp-folder.ts';

/** The types that `statfs` reports for tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: readonly number[] = [0x0102_1994, 0x8584_58f6];

/** Removes what killed processes have left there, and warns if the directory is in memory. */
export async function prepareTempDirectory(directory: string, logger: Logger): Promise<void> {
  for (const path of await removeAbandonedFolders('tidemark-', directory))
    logger.log('info', 'removed the temporary folder of a process that was killed', { path });
  if (!(await isInMemory(directory))) return;
  logger.log(
    'warn',
    `${directory} is in memory (tmpfs), so large sorts, transactions and imports take memory beyond the node's budgets: choose a directory on a disk with --temp-dir`,
  );
}

/** The directory need not exist yet. */
async function isInMemory(directory: string): Promise<boolean> {
  const stats = await statfs(directory).catch(() => null);
  if (stats !== null) return MEMORY_FILE_SYSTEMS.includes(stats.type);
  return dirname(directory) !== directory && isInMemory(dirname(directory));
}
