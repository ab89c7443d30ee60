/**
 * A simple model of a volume's runs: every run that was ever committed, with its end. The product merges old
 * runs (src/timeline/sealed-runs.ts), and the merged runs must show the same data as these.
 */
import { isSealed, type Run, type RunParent } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { visiblePath } from '../../../src/timeline/visibility.ts';

/**
 * Returns the earlier runs, with the newest one's end, and the runs that the manifest adds. Must be called
 * for every committed manifest.
 */
export function everyRun(before: readonly Run[], { volume, runs }: ManifestValue): readonly Run[] {
  const known = before.map((run) => {
    const now = runs.find(({ id }) => id === run.id);
    return now === undefined || isSealed(now) ? run : { ...now, parent: run.parent ?? now.parent };
  });
  const newest = known[known.length - 1]?.id ?? -1;
  const added = runs.filter(({ id }) => id > newest);
  return [...known, ...added.map((run) => ({ ...run, parent: asFirstNamed(known, volume, run.parent) }))];
}

/** Returns the parent point with the run id that it had before its run was merged. */
function asFirstNamed(
  runs: readonly Run[],
  volume: ManifestValue['volume'],
  parent: RunParent | null,
): RunParent | null {
  if (parent === null || parent.volume !== volume) return parent;
  const [own] = visiblePath(runs, parent.run, parent.lsn, volume);
  return own?.volume === volume && own.lastLsn === parent.lsn ? { ...parent, run: own.run } : parent;
}
