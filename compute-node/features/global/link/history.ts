/** Identifies and compares a volume's past states, using only its runs. */
import type { State } from '../../../../src/backup/piece.ts';
import { runsAround } from '../../../../src/backup/states.ts';
import type { Lsn } from '../../../../src/log/lsn.ts';
import { isSealed, lastStateOf } from '../../../../src/log/run.ts';
import type { ManifestValue } from '../../../../src/register/values.ts';
import { headRun, newestVisibleLsn, visiblePath } from '../../../../src/timeline/visibility.ts';
import { UNKNOWN_MICROS } from './tenures.ts';

type Runs = Pick<ManifestValue, 'volume' | 'runs'>;

/** Names a state of the head run by its LSN and the time at which that run was opened. */
export function headState({ runs }: Runs, lsn: Lsn): State {
  return { lsn, micros: headRun(runs).openedAtMicros };
}

/**
 * Returns true if a state from `headState` is in the history of the volume, which ends at `vdl`. If it is not, the
 * volume's disks were rolled back to an older copy, and the LSN may now mean other data.
 */
export function hasShown({ runs }: Runs, vdl: Lsn, { lsn, micros }: State): boolean {
  const { run, next } = runsAround(runs, lsn);
  if (run === undefined) return false;
  if (micros === UNKNOWN_MICROS) return isSealed(run) || lsn <= (lastStateOf(run) ?? vdl);
  // Merged runs keep only the time of their first opening.
  if (isSealed(run)) return micros >= run.openedAtMicros && micros < (next?.openedAtMicros ?? 0);
  return micros === run.openedAtMicros && lsn <= (lastStateOf(run) ?? vdl);
}

/** Returns the LSN of the last record that is visible at `lsn`. States with the same result have the same data. */
export function dataLsnOf({ volume, runs }: Runs, lsn: Lsn): Lsn {
  const { run } = runsAround(runs, lsn);
  const newest = run === undefined ? null : newestVisibleLsn(visiblePath(runs, run.id, lsn, volume), volume);
  return newest ?? (((runs[0]?.firstLsn ?? 1) - 1) as Lsn);
}

export function isSameData(manifest: Runs, a: Lsn, b: Lsn): boolean {
  return dataLsnOf(manifest, a) === dataLsnOf(manifest, b);
}
