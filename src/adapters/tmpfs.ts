/** Tells directories whose files take memory from those on a disk. */
import { statfsSync } from 'node:fs';
import { dirname } from 'node:path';

/** The types that `statfs` reports for tmpfs and ramfs. */
const MEMORY_FILE_SYSTEMS: readonly number[] = [0x0102_1994, 0x8584_58f6];

/** The directory need not exist yet. */
export function isInMemory(directory: string): boolean {
  try {
    return MEMORY_FILE_SYSTEMS.includes(statfsSync(directory).type);
  } catch {
    return dirname(directory) !== directory && isInMemory(dirname(directory));
  }
}
