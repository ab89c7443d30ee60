/**
 * Computes what two read points share and what only one of them sees, by comparing their visible paths range
 * by range (visibility.ts). Two points of one volume, of a clone and its parent, or of two clones share
 * everything up to where their paths diverge.
 */
import { type Lsn, NO_LSN, type RunId, type VolumeId } from '../log/lsn.ts';
import { lastStateOf, type ReadPoint, type Run } from '../log/run.ts';
import { headRun, newestVisibleLsn, type VisibleStretch, visiblePath } from './visibility.ts';

/** Records of `volume` with afterLsn < LSN ≤ throughLsn. */
export interface LsnStretch {
  readonly volume: VolumeId;
  readonly run: VisibleStretch['run'];
  readonly afterLsn: Lsn;
  readonly throughLsn: Lsn;
}

/** Returns the LSN ranges that `path` sees and `other` does not, newest first. */
export function seenOnlyBy(
  path: readonly VisibleStretch[],
  other: readonly VisibleStretch[],
): readonly LsnStretch[] {
  const stretches: LsnStretch[] = [];
  for (const { volume, run, firstLsn, lastLsn } of path) {
    const shared = stretchOf(other, volume, run)?.lastLsn ?? NO_LSN;
    const afterLsn = Math.max(firstLsn - 1, shared) as Lsn;
    if (lastLsn > afterLsn) stretches.push({ volume, run, afterLsn, throughLsn: lastLsn });
  }
  return stretches;
}

/** Returns the newest common ancestor of two paths, or null if they share no record. */
export function commonPoint(
  path: readonly VisibleStretch[],
  other: readonly VisibleStretch[],
): ReadPoint | null {
  for (const { volume, run, lastLsn } of path) {
    const shared = stretchOf(other, volume, run);
    if (shared !== null) return { volume, run, lsn: Math.min(lastLsn, shared.lastLsn) as Lsn };
  }
  return null;
}

/**
 * Returns the LSN at which a volume stood before it backtracked to its head's parent point: the end of the
 * newest run that showed a different state. Runs that already show the target state are skipped. They come
 * from an attempt whose response was lost, or from an intervening writer that wrote nothing.
 */
export function leftBehind(runs: readonly Run[], volume: VolumeId): Lsn {
  const { parent } = headRun(runs);
  const isSame = (run: Run): boolean => {
    const { id, firstLsn } = run;
    const lastLsn = lastStateOf(run);
    if (parent === null || lastLsn === null || lastLsn >= firstLsn) return false;
    const [own] = visiblePath(runs, id, lastLsn, volume);
    const [target] = visiblePath(runs, parent.run, parent.lsn, volume);
    return own?.volume === target?.volume && own?.run === target?.run && own?.lastLsn === target?.lastLsn;
  };
  const closed = runs.slice(0, -1);
  const left = closed.findLast((run) => !isSame(run)) ?? closed.at(-1);
  return (left && lastStateOf(left)) ?? NO_LSN;
}

/** Returns true if the head run begins with the data of `point`. */
export function continuesFrom(
  runs: readonly Run[],
  volume: VolumeId,
  point: Pick<ReadPoint, 'run' | 'lsn'>,
): boolean {
  const { parent } = headRun(runs);
  if (parent === null) return false;
  const [start, target] = [parent, point].map(({ run, lsn }) =>
    newestVisibleLsn(visiblePath(runs, run, lsn, volume), volume),
  );
  return start === target;
}

/** Works like `leftBehind` for the backtrack to `point` that closed the run `closed`. Returns null if none did. */
export function leftByClosing(
  runs: readonly Run[],
  volume: VolumeId,
  closed: RunId,
  point: Pick<ReadPoint, 'run' | 'lsn'>,
): Lsn | null {
  const upToNext = runs.slice(0, runs.findIndex(({ id }) => id === closed) + 2);
  const run = upToNext.at(-2);
  if (run?.id !== closed) return null;
  const { parent } = headRun(upToNext);
  const isPlainTakeover = parent?.run === closed && parent.lsn === lastStateOf(run);
  return !isPlainTakeover && continuesFrom(upToNext, volume, point) ? leftBehind(upToNext, volume) : null;
}

function stretchOf(
  path: readonly VisibleStretch[],
  volume: VolumeId,
  run: VisibleStretch['run'],
): VisibleStretch | null {
  return path.find((stretch) => stretch.volume === volume && stretch.run === run) ?? null;
}
