/**
 * How much room there is where a directory lies. Systems count it in units of `frsize`. Node.js tells that
 * from version 26 on; before, only `bsize`, which is what a good read takes: 256 times as much on virtiofs,
 * where Docker on a Mac keeps its data. There `df` is asked once what the unit is.
 */
import { execFile } from 'node:child_process';
import { statfs } from 'node:fs/promises';
import { promisify } from 'node:util';
import { TidemarkError } from '../base/errors.ts';
import { formatBytes } from '../base/format-bytes.ts';
import { GIB, KIB } from '../base/limits.ts';

export interface FreeSpace {
  /** For this process, not only for root. Infinite where the file system does not say. */
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** Rejects when it cannot be read. */
export type ReadFreeSpace = () => Promise<FreeSpace>;

interface Counts {
  readonly bavail: number;
  readonly blocks: number;
  readonly bsize: number;
  readonly frsize?: number;
}

export interface SpaceTools {
  readonly statfs: (directory: string) => Promise<Counts>;
  /** What `df -P -k` prints of it. */
  readonly df: (directory: string) => Promise<string>;
}

/** Of a unit that nobody tells: rather too little room than too much. */
const CAUTIOUS_UNIT_BYTES = 4 * KIB;
const DF_TIMEOUT_MS = 5_000;
/** Well above what storage nodes need to go on taking writes, and on a small disk above their share. */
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

/** For what must give way to storage nodes on the same disk. Throws DISK_FULL. */
export function requireSpareRoom(
  { freeBytes, totalBytes }: FreeSpace,
  sizeBytes: number,
  path: string,
): void {
  const neededBytes = sizeBytes + Math.min(SPARE_BYTES, totalBytes * SPARE_SHARE);
  if (freeBytes >= neededBytes) return;
  throw new TidemarkError(
    'DISK_FULL',
    `${path} has ${formatBytes(freeBytes)} free, and needs ${formatBytes(neededBytes)}`,
    {
      nextStep: 'Free space there. The last of it is left to storage nodes, which may share the disk.',
    },
  );
}

async function unitByDf(directory: string, { blocks, bsize }: Counts, { df }: SpaceTools): Promise<number> {
  const printed = await df(directory).catch(() => '');
  // Device, KiB in all, used, left, percent, where it is mounted; names may hold blanks.
  const [, totalKib] = /\s(\d+)\s+\d+\s+-?\d+\s+\S+\s+\/.*$/m.exec(printed) ?? [];
  if (totalKib === undefined) return Math.min(bsize, CAUTIOUS_UNIT_BYTES);
  // `df` rounds the total; units are powers of two.
  return 2 ** Math.round(Math.log2((Number(totalKib) * KIB) / blocks));
}
