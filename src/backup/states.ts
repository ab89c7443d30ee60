/** Maps the states of a backup (piece.ts) to the runs of its volume. */
import type { Lsn } from '../log/lsn.ts';
import { isSealed, lastStateOf, type Run } from '../log/run.ts';
import type { State } from './piece.ts';

/** Returns the state that the volume showed when the run was opened. */
export function openingOf({ firstLsn, openedAtMicros }: Run): State {
  return { lsn: (firstLsn - 1) as Lsn, micros: openedAtMicros };
}

/** The newest run that was opened at or before the LSN, and the one after it. */
export function runsAround(runs: readonly Run[], lsn: Lsn): { run: Run | undefined; next: Run | undefined } {
  const at = runs.findLastIndex((run) => openingOf(run).lsn <= lsn);
  return { run: runs[at], next: runs[at + 1] };
}

/**
 * Returns true if the volume can have shown this state before its head run. Otherwise the state belongs to a
 * different history with the same volume id: all disks were copied, or rolled back to an older copy.
 */
export function isEarlierState(runs: readonly Run[], { lsn, micros }: State): boolean {
  const { run, next } = runsAround(runs, lsn);
  const lastLsn = run === undefined ? null : lastStateOf(run);
  if (run === undefined || lastLsn === null || next === undefined) return false;
  if (micros < run.openedAtMicros || micros >= next.openedAtMicros) return false;
  if (isSealed(run)) return true;
  return lsn === openingOf(run).lsn ? micros === run.openedAtMicros : lsn <= lastLsn;
}

/** Returns the openings that follow the state, up to the next record or backtrack. They all show its pages. */
export function openingsAfter(runs: readonly Run[], state: State): readonly State[] {
  let { run } = runsAround(runs, state.lsn);
  // A sealed run that has absorbed empty runs ends below their openings.
  if (run === undefined || !isEarlierState(runs, state) || state.lsn < (lastStateOf(run) as Lsn)) return [];
  const openings: State[] = [];
  for (const next of runs.slice(runs.indexOf(run) + 1)) {
    if (next.parent?.lsn !== lastStateOf(run)) break;
    openings.push(openingOf(next));
    if (next.lastLsn !== next.firstLsn - 1) break;
    run = next;
  }
  return openings;
}

/** Returns true if nothing but openings led from the state to the later one at `lsn`. */
export function isOnlyReopened(runs: readonly Run[], state: State, lsn: Lsn): boolean {
  return openingsAfter(runs, state).some((opening) => opening.lsn === lsn);
}
