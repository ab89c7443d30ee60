/** What a reader of a volume's history knows about the end of its log. */
import type { Lsn, PgIndex } from '../../../src/log/lsn.ts';
import type { Run } from '../../../src/log/run.ts';
import type { ManifestValue } from '../../../src/register/values.ts';
import { closingTail } from '../../../src/timeline/visibility.ts';
import type { AdministeredLog } from '../volume-log.ts';

export interface DurableEnd {
  readonly manifest: ManifestValue;
  /** A durable state: the end of a commit, or the start of a run. */
  readonly lsn: Lsn;
  /** For each PG, the SCL that a segment needs to serve `lsn`. */
  readonly requiredScls: readonly Lsn[];
}

export function durableEndOf({ vdl, past }: AdministeredLog): DurableEnd {
  const { manifest } = past;
  return { manifest, lsn: vdl, requiredScls: manifest.pgs.map(({ pg }) => past.requiredScl(pg, vdl)) };
}

/** Returns an SCL with which a segment has all of its PG's records on `run` up to `lsn` (≤ the end). */
export function sclFor(end: DurableEnd, run: Run, pg: PgIndex, lsn: Lsn): Lsn {
  const tail = run.lastLsn === null ? end.requiredScls[pg] : closingTail(run, pg);
  return Math.min(lsn, tail ?? lsn) as Lsn;
}
