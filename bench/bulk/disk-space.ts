/** Measures the disk space of a folder whose contents are changing. */
import { lstatSync, readdirSync, type Stats } from 'node:fs';
import { join } from 'node:path';

const STAT_BLOCK_BYTES = 512;

/** Returns the disk space of a folder in whole blocks, without the entries named `except`. */
export function blocksBytes(folder: string, except: string): number {
  return [...walk(folder, except)].reduce((sum, { blocks }) => sum + blocks * STAT_BLOCK_BYTES, 0);
}

/** Files and folders may be deleted during the walk. */
function* walk(path: string, except: string): Generator<Stats> {
  const stats = lstatSync(path, { throwIfNoEntry: false });
  if (stats === undefined) return;
  yield stats;
  if (!stats.isDirectory()) return;
  for (const name of namesIn(path)) if (name !== except) yield* walk(join(path, name), except);
}

function namesIn(folder: string): readonly string[] {
  try {
    return readdirSync(folder);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return [];
    throw error;
  }
}
