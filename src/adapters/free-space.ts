/**
 * Measures the free space of a directory's file system, which counts in units of `frsize`. Node.js reports
 * that unit from version 26 on. Earlier versions report only `bsize`, the preferred I/O size, which is 256
 * times larger on virtiofs (Docker on a Mac). On those versions, `df` runs once to determine the unit.
 */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';
import { TidemarkError } from '../base/errors.ts';
import { formatBytes } from '../base/format-bytes.ts';
import { GIB, KIB } from '../base/limits.ts';

export interface FreeSpace {
  /** The space available to this process, not to root. It is infinite if the file system reports none. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Rejects if the free space cannot be read. */
export type ReadFreeSpace = () => Promise<FreeSpace>;

interface Counts {
  readonly bavail: number;
  readonly blocks: number;
  readonly bsize: number;
  readonly frsize?: number;
}

interface SpaceTools {
  readonly statfs: (directory: string) => Promise<Counts>;
  /** Returns the output of `df -P -k` for the directory. */
  readonly df: (directory: string) => Promise<string>;
}

/** The fallback if the unit is unknown. Underestimating free space is safer than overestimating it. */
const CAUTIOUS_UNIT_BYTES = 4 * KIB;
const DF_TIMEOUT_MS = 5_000;
/**
 * The reserve is well above what storage nodes need to accept writes, and above their share on a small disk.
 */
const SPARE_BYTES = GIB;
const SPARE_SHARE = 0.7;

const TOOLS: SpaceTools = {
  statfs,
  df: async (directory) => {
    const { stdout } = await promisify(execFile)('df', ['-P', '-k', directory], { timeout: DF_TIMEOUT_MS });
    return stdout;
  },
};

export function freeSpaceOf(directory: string, tools: SpaceTools = TOOLS): ReadFreeSpace {
  let unitBytes: number | null = null;
  return async () => {
    const counts = await tools.statfs(directory);
    const { bavail, blocks } = counts;
    if (blocks === 0) return { freeBytes: Number.POSITIVE_INFINITY, totalBytes: Number.POSITIVE_INFINITY };
    unitBytes ??= counts.frsize ?? (await unitByDf(directory, counts, tools));
    return { freeBytes: bavail * unitBytes, totalBytes: blocks * unitBytes };
  };
}

/** Throws DISK_FULL if writing `sizeBytes` would use the reserve for storage nodes on the same disk. */
export function requireFreeSpace(
  { freeBytes, totalBytes }: FreeSpace,
  sizeBytes: number,
  path: string,
): void {
  const neededBytes = sizeBytes + Math.min(SPARE_BYTES, totalBytes * SPARE_SHARE);
  if (freeBytes >= neededBytes) return;
  throw new TidemarkError(
    'DISK_FULL',
    `${path} has ${formatBytes(freeBytes)} free, but needs ${formatBytes(neededBytes)}`,
    {
      nextStep:
        'Free up space on that disk. Some space is reserved for storage nodes, which may share the disk.',
    },
  );
}

async function unitByDf(directory: string, { blocks, bsize }: Counts, { df }: SpaceTools): Promise<number> {
  const printed = await df(directory).catch(() => '');
  // The columns are device, total KiB, used, available, percent and mount point. Names may contain spaces.
  const [, totalKib] = /\s(\d+)\s+\d+\s+-?\d+\s+\S+\s+\/.*$/m.exec(printed) ?? [];
  if (totalKib === undefined) return Math.min(bsize, CAUTIOUS_UNIT_BYTES);
  // `df` rounds the total; units are powers of two.
  return 2 ** Math.round(Math.log2((Number(totalKib) * KIB) / blocks));
}
