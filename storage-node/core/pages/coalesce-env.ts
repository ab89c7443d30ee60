/** What background work on pages is given, and what it does when a page cannot be read. */
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import type { SegmentTable } from '../segment/context.ts';
import type { Segment } from '../segment/segment.ts';
import { type Level, levelsOf, PageDamage, type PageReadEnv } from './page-read.ts';

export interface CoalesceEnv extends PageReadEnv {
  /** That the node acts at (src/level/levels.ts). */
  readonly level: number;
  readonly segments: Pick<SegmentTable, 'kept'>;
  doubtPages(segment: Segment, first: PageNumber, last: PageNumber, why: string): void;
}

/** Has what a read met repaired; throws what is no error of ours. */
export function noteDamage(env: CoalesceEnv, error: unknown): void {
  if (!isTidemarkError(error)) throw error;
  if (!(error instanceof PageDamage)) return;
  for (const segment of error.segments) env.doubtPages(segment, error.page, error.page, error.message);
}

export function levels(env: CoalesceEnv, segment: Segment, run: Run, lsn: Lsn): readonly Level[] {
  const point = { volume: segment.volume, run: run.id, lsn };
  return levelsOf(point, (volume) => env.segments.kept(volume, segment.pg));
}
