/** Computes what a point in time must resolve to and show, by scanning everything that was ever written. */
import { PAGE_SIZE_BYTES } from '../../../src/base/limits.ts';
import { type Lsn, toPageNumber, type VolumeId } from '../../../src/log/lsn.ts';
import { formatPointInTime, type PointInTime } from '../../../src/timeline/point-in-time.ts';
import { isSealed, type ReadPoint, type Run } from '../../../src/log/run.ts';
import { headRun, runById, visiblePath } from '../../../src/timeline/visibility.ts';
import type { ResolvedPointInTime } from '../../../compute-node/timelines/api.ts';
import type { MicroOperation } from '../../checkers/history.ts';
import { perform, type PlannedOperation } from '../cluster/objects.ts';
import type { Oracle } from './oracle.ts';

export interface Requested {
  readonly volume: VolumeId;
  readonly pointInTime: PointInTime | null;
  /** The newest commit up to the point in time that was durable at the time of the request, or NO_LSN. */
  readonly newestLsn: Lsn;
}

/** Describes what is wrong with the resolved read point, or returns null if it is correct. */
export function checkResolved(
  oracle: Oracle,
  requested: Requested,
  resolved: ResolvedPointInTime,
): string | null {
  const { volume, pointInTime, newestLsn } = requested;
  const { point, committedAtMicros, name } = resolved;
  const says = `${name}@${pointInTime === null ? 'now' : formatPointInTime(pointInTime)} resolved to lsn:${point.lsn} of run ${point.run}`;
  if (point.volume !== volume) return `${says} of another volume`;
  const runs = oracle.runsOf(volume);
  const run = runById(runs, point.run);
  // A pinned start of an empty run lies after the end of the sealed run that has absorbed it.
  if (run === null || (!isSealed(run) && point.lsn > (run.lastLsn ?? point.lsn)))
    return `${says}, which ends before`;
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
 * Resolves an LSN to the newest commit of its run at or below it, or to the start of the run that begins
 * there. An LSN in a cut is refused, unless the preceding run was merged with others.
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

/** Two read points with the same result show the same data, whatever their run ids are. */
function newestSeen(runs: readonly Run[], { volume, run, lsn }: ReadPoint): Lsn | null {
  return visiblePath(runs, run, lsn, volume)[0]?.lastLsn ?? null;
}

/** Returns what the read operations must find at the read point. */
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
