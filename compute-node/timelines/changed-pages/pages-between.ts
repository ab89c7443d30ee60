/** Lists the pages in which two states of one volume may differ, so that a copy of the earlier one can be updated. */
import type { Lsn } from '../../../src/log/lsn.ts';
import { lastStateOf } from '../../../src/log/run.ts';
import { seenOnlyBy } from '../../../src/timeline/ancestry.ts';
import { isRetained } from '../../../src/timeline/retained.ts';
import { closingTail, runOf } from '../../../src/timeline/visibility.ts';
import { readRetention } from '../../cluster/io/volume-registers.ts';
import type { ComputeContext } from '../context.ts';
import type { ResolvedPoint } from '../point-in-time-resolver.ts';
import { Lineage } from './lineage.ts';
import { pagesBetween as pagesOfEither } from './point-pages.ts';

export type HistoryContext = Pick<ComputeContext, 'clients' | 'clock' | 'timers' | 'directory'>;

/**
 * Returns the state that had this LSN when it was the newest, or null if the volume has not reached it or does
 * not retain it. Every run starts after a gap, so the LSN before a run's first record names only the state that the
 * run started from.
 */
export function pointAt(current: ResolvedPoint, lsn: Lsn): ResolvedPoint | null {
  const { manifest, retention } = current;
  const run = runOf(manifest.runs, lsn) ?? manifest.runs.find(({ firstLsn }) => firstLsn === lsn + 1);
  if (run === undefined) return null;
  if (lsn > (lastStateOf(run) ?? Math.max(current.point.lsn, run.firstLsn - 1))) return null;
  const point = { volume: manifest.volume, run: run.id, lsn };
  if (!isRetained(manifest.runs, retention, point)) return null;
  const requiredScls = manifest.pgs.map(
    ({ pg }) => Math.min(lsn, closingTail(run, pg) ?? current.requiredScls[pg] ?? lsn) as Lsn,
  );
  return { ...current, point, requiredScls, committedAtMicros: null };
}

/** Returns the pages that may differ, or null if the earlier state was collected during the query. */
export async function pagesBetween(
  context: HistoryContext,
  earlier: ResolvedPoint,
  current: ResolvedPoint,
): Promise<ReadonlySet<number> | null> {
  const lineage = new Lineage(context.directory);
  const pages = await pagesOfEither(context, lineage, earlier, current);
  if (seenOnlyBy(await lineage.pathOf(earlier), await lineage.pathOf(current)).length === 0) return pages;
  // Storage nodes list the changes that a backtrack has undone only while a retained state sees them.
  const retention = await readRetention(context.directory.registers, current.named);
  return isRetained(current.manifest.runs, retention, earlier.point) ? pages : null;
}
