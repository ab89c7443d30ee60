/** The environment of background work on pages, and its handling of unreadable pages. */
import type { Crc32 } from '../../../src/base/crc32.ts';
import { isTidemarkError } from '../../../src/base/errors.ts';
import type { Lsn, PageNumber } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import type { SegmentTable } from '../segment/segment-table.ts';
import type { Segment } from '../segment/segment.ts';
import { PageDamage } from './page-damage.ts';
import { pathParts } from './page-read.ts';
import type { PathPart, PageReadEnv } from './page-search.ts';

export interface CoalesceEnv extends PageReadEnv {
  readonly crc32: Crc32;
  readonly segments: Pick<SegmentTable, 'kept'>;
  markPagesSuspect(segment: Segment, first: PageNumber, last: PageNumber, why: string): void;
}

/** Schedules a repair if the error reports page damage. Rethrows anything that is not a TidemarkError. */
export function noteDamage(env: CoalesceEnv, error: unknown): void {
  if (!isTidemarkError(error)) throw error;
  if (!(error instanceof PageDamage)) return;
  for (const segment of error.segments) env.markPagesSuspect(segment, error.page, error.page, error.message);
}

export function partsAt(env: CoalesceEnv, segment: Segment, run: Run, lsn: Lsn): readonly PathPart[] {
  const point = { volume: segment.volume, run: run.id, lsn };
  return pathParts(point, (volume) => env.segments.kept(volume, segment.pg));
}
