/** What a moment of the past must name and show, by plain looking at everything that was ever written. */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { formatPointInTime, type PointInTime } from '../../../src/timeline/point-in-time.ts';
import type { ReadPoint, Run } from '../../../src/log/run.ts';
import { headRun, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import type { ResolvedPointInTime } from '../../../compute-node/volumes/timelines/api.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import { perform, type PlannedOperation } from '../cluster/objects.ts';
import type { Oracle } from './oracle.ts';

export interface Requested {
  readonly volume: VolumeId;
  readonly pointInTime: PointInTime | null;
  /** The newest commit that was durable when it was asked, within the moment's time; NO_LSN: none. */
  readonly newestLsn: Lsn;
}

/** null: the point is what the moment names. */
export function checkResolved(
  oracle: Oracle,
  requested: Requested,
  resolved: ResolvedPointInTime,
): string | null {
  const { volume, pointInTime, newestLsn } = requested;
  const { point, committedAtMicros, name } = resolved;
  const says = `${name}@${pointInTime === null ? 'now' : formatPointInTime(pointInTime)} was taken for lsn:${point.lsn} of run ${point.run}`;
  if (point.volume !== volume) return `${says} of another volume`;
  const runs = oracle.runsOf(volume);
  const run = runById(runs, point.run);
  if (run === null || point.lsn > (run.lastLsn ?? point.lsn)) return `${says}, which ends before`;
  if (pointInTime === null || pointInTime.kind === 'time') {
    if (point.lsn < newestLsn) return `${says}; lsn:${newestLsn} was durable by then`;
    const isLater =
      pointInTime !== null && committedAtMicros !== null && committedAtMicros > pointInTime.micros;
    return isLater ? `${says}, which was committed later` : null;
  }
  if (pointInTime.kind !== 'lsn') return null;
  const { lsn } = pointInTime;
  const wanted = pointNamed(oracle, volume, lsn);
  return newestSeen(runs, point) === newestSeen(runs, wanted) ? null : `${says}; it is lsn:${wanted.lsn}`;
}

/**
 * The newest commit of its run at or below it. Where a run began it names that; in a cut it is refused, or
 * the run before has become one with others.
 */
function pointNamed(oracle: Oracle, volume: VolumeId, lsn: Lsn): ReadPoint {
  const runs = oracle.runsOf(volume);
  const started = runs.find(({ firstLsn }) => firstLsn === lsn + 1);
  if (started !== undefined) return { volume, run: started.id, lsn };
  const named = runs.findLast(({ firstLsn }) => firstLsn <= lsn) ?? headRun(runs);
  const expected = oracle.newestCommit(volume, { fromLsn: named.firstLsn, throughLsn: lsn });
  const isOwn = expected >= named.firstLsn;
  return { volume, run: named.id, lsn: isOwn ? expected : ((named.firstLsn - 1) as Lsn) };
}

/** Two points with the same show the same, whatever their runs are called. */
function newestSeen(runs: readonly Run[], { volume, run, lsn }: ReadPoint): Lsn | null {
  return visiblePath(runs, run, lsn, volume)[0]?.lastLsn ?? null;
}

/** What a look at everything finds there. */
export function contentAt(
  oracle: Oracle,
  point: ReadPoint,
  operations: readonly PlannedOperation[],
): readonly MicroOperation[] {
  const found: MicroOperation[] = [];
  const read = (page: number): Uint8Array => {
    const bytes = new Uint8Array(PAGE_SIZE_BYTES);
    bytes.set(oracle.expected(point, toPageNumber(page)).data);
    return bytes;
  };
  perform(operations, { read, write: () => {} }, (operation) => found.push(operation));
  return found;
}
