/** Decides how much disk space the cache files may take, and which of them gives its space up. All sizes are in slots. */

/** By default the files grow to the first share of the space that they and the free space have, and yield beyond the second. */
const DEFAULT_SHARES = { grow: 1 / 5, keep: 1 / 3 };
/** Even a budget that the operator has set leaves some of the disk to others. */
const SET_SHARES = { grow: 0.9, keep: 0.95 };
/** A file takes the space of another one only if it is this many times as active. */
const ACTIVITY_FACTOR = 4;
/** A full file starts again once it has turned away this many times its size, and more pages than it has served. */
const STALE_FACTOR = 4;

export interface DiskLimits {
  /** The files grow up to this size. */
  readonly growTo: number;
  /** Beyond this size, files are deleted or emptied. */
  readonly keepAtMost: number;
}

export interface FileUse {
  readonly used: number;
  /** The smoothed number of pages per second that the file has served or turned away. */
  readonly activity: number;
  /** The pages that it has turned away in the last second, for lack of space. */
  readonly refusals: number;
  /** The pages that it has turned away since it was last emptied, less those that it has served. */
  readonly netRefusals: number;
}

/** `available` is the free space plus that of the files. `set` is the operator's budget, or null. */
export function diskLimits(available: number, set: number | null, ceiling: number): DiskLimits {
  const shares = set === null ? DEFAULT_SHARES : SET_SHARES;
  const most = Math.min(set ?? ceiling, ceiling);
  const part = (share: number): number => Math.min(most, Math.floor(available * share));
  return { growTo: part(shares.grow), keepAtMost: part(shares.keep) };
}

/** Returns the least active files, as many as must be emptied to free `excess`. */
export function leastActive<File extends FileUse>(files: readonly File[], excess: number): File[] {
  let left = excess;
  return files
    .filter(({ used }) => used > 0)
    .sort((a, b) => a.activity - b.activity)
    .filter(({ used }) => {
      left -= used;
      return left + used > 0;
    });
}

/** Returns the file to empty when the budget is spent and files turn pages away, or null to leave all as they are. */
export function fileToEmpty<File extends FileUse>(files: readonly File[]): File | null {
  const wanting = files.filter(({ refusals }) => refusals > 0);
  const mostActivity = Math.max(0, ...wanting.map(({ activity }) => activity));
  const [idlest] = leastActive(files, 1);
  if (idlest !== undefined && idlest.activity * ACTIVITY_FACTOR < mostActivity) return idlest;
  // A slot goes to the first page that asks for it, so a file that shares the budget cannot follow its workload.
  return wanting.find(({ used, netRefusals }) => used > 0 && netRefusals > used * STALE_FACTOR) ?? null;
}
