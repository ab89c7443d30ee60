/** Prepares the directory of a compute node's scratch files when the node starts. */
import type { Logger } from '../../../src/adapters/logger.ts';
import { isInMemory } from '../../../src/adapters/tmpfs.ts';
import { removeAbandonedFolders } from './temp-folder.ts';

/** Removes what killed processes have left there, and warns if the directory is in memory. */
export async function prepareTempDirectory(directory: string, logger: Logger): Promise<void> {
  for (const path of await removeAbandonedFolders('tidemark-', directory))
    logger.log('info', 'removed the temporary folder of a process that was killed', { path });
  if (!isInMemory(directory)) return;
  logger.log(
    'warn',
    `${directory} is in memory (tmpfs), so large sorts, transactions and imports take memory beyond the node's budgets: choose a directory on a disk with --temp-dir`,
  );
}
