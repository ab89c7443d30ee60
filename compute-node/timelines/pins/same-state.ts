/** Finds the pins that a new clone can share. */
import { NO_LSN } from '../../../src/log/lsn.ts';
import type { ReadPoint, Run } from '../../../src/log/run.ts';
import { newestVisibleLsn, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import type { Pin } from './pins.ts';

/**
 * Returns the pins at `point`, and the earlier ones from which only openings of the volume separate it. Every
 * opening starts a run at a higher LSN, although the data stays the same.
 */
export function pinsOfSameState(
  runs: readonly Run[],
  pins: readonly Pin[],
  point: ReadPoint,
): readonly Pin[] {
  let lastWritten: number = NO_LSN;
  for (const { firstLsn, lastLsn } of runs) {
    const last = Math.min(lastLsn ?? point.lsn, point.lsn);
    if (last >= firstLsn) lastWritten = last;
  }
  const stateAt = ({ volume, run, lsn }: ReadPoint) =>
    newestVisibleLsn(visiblePath(runs, run, lsn, volume), volume);
  const state = stateAt(point);
  const sameLsns = new Set([point.lsn]);
  return pins.filter(({ point: pinned }) => {
    if (sameLsns.has(pinned.lsn)) return true;
    if (pinned.lsn < lastWritten || pinned.lsn > point.lsn || runById(runs, pinned.run) === null)
      return false;
    // A backtrack changes the data without a record.
    if (stateAt(pinned) === state) sameLsns.add(pinned.lsn);
    return sameLsns.has(pinned.lsn);
  });
}
