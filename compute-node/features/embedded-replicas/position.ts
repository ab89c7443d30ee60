/**
 * A replica remembers one number, its position. That is the time at which its state came to be, in microseconds, and
 * not the state's LSN: after all disks were put back from older images, a volume uses its LSNs a second time for other
 * commits, but never its timestamps. Compute nodes of 0.9.0 expect an LSN, so it is one until the cluster is upgraded.
 */
import type { Lsn, PgIndex } from '../../../src/log/lsn.ts';
import { lastStateOf, type Run } from '../../../src/log/run.ts';
import { stateAt } from '../../log/read/io/find-commit.ts';
import { type HistoryContext, pointAt } from '../../timelines/changed-pages/pages-between.ts';
import type { ResolvedPoint } from '../../timelines/point-in-time-resolver.ts';

/** Returns the position of a volume's newest state. A commit or a backtrack raises it, and a takeover leaves it. */
export function positionOf({ directory }: HistoryContext, current: ResolvedPoint): number {
  if (!directory.level.hasNewFormats) return current.point.lsn;
  const branch = current.manifest.runs.findLast((run, index, runs) => !continues(run, runs[index - 1]));
  return Math.max(current.committedAtMicros ?? 0, branch?.openedAtMicros ?? 0);
}

/** Returns the state that had exactly this position, or null if the volume had none or does not retain it. */
export async function pointOfPosition(
  { clients, clock, timers, directory }: HistoryContext,
  current: ResolvedPoint,
  position: number,
): Promise<ResolvedPoint | null> {
  if (!directory.level.hasNewFormats) return pointAt(current, position as Lsn);
  const { manifest, point, requiredScls } = current;
  const options = { clients, clock, timers, clusterId: directory.cluster.clusterId };
  const tailOf = (pg: PgIndex): Lsn => requiredScls[pg] ?? point.lsn;
  const state = await stateAt(options, manifest, point.lsn, position, tailOf);
  return state?.micros === position ? pointAt(current, state.lsn) : null;
}

function continues({ parent }: Run, previous: Run | undefined): boolean {
  return previous !== undefined && parent?.run === previous.id && parent.lsn === lastStateOf(previous);
}
