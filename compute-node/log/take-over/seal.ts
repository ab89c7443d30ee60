/**
 * Keeps a volume's manifest small. Every opening adds a run, so a takeover seals old runs once there are too
 * many (src/timeline/sealed-runs.ts). The newest closed runs always stay unsealed: a storage node that lacks
 * their records can get them from its peers' logs, but one that lacks sealed records must copy all its pages.
 *
 * Invariant: a run is sealed only when a write quorum of every PG reports that it no longer needs the run's
 * log (storage-node/core/pages/flush.ts).
 */
import { countLeading } from '../../../src/base/bisect.ts';
import { KIB } from '../../../src/base/limits.ts';
import { type Lsn, type NodeId, NO_LSN, type PgIndex } from '../../../src/log/lsn.ts';
import { isSealed, type Run } from '../../../src/log/run.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import type { ManifestValue, RetentionValue } from '../../../src/register/values.ts';
import { sealRuns } from '../../../src/timeline/sealed-runs.ts';
import { closingTail } from '../../../src/timeline/visibility.ts';

/** The number of closed runs that stay unsealed. Sealing starts when there are more than twice as many. */
export const KEPT_RUNS = 16;
/** Fewer runs stay unsealed if the volume has so many PGs that their tails would exceed this size. */
const KEPT_BYTES = 128 * KIB;
const TAIL_BYTES = 9;

interface SealOptions {
  readonly retention: RetentionValue;
  readonly keptRuns: number;
  /** Returns the sealable LSN that the segment reported when it was fenced, or NO_LSN if it has not. */
  readonly sealableLsn: (pg: PgIndex, node: NodeId) => Lsn;
}

export function withOldRunsSealed(manifest: ManifestValue, options: SealOptions): ManifestValue {
  const { runs, pgs } = manifest;
  const { retention, sealableLsn } = options;
  const keptRuns = Math.min(options.keptRuns, Math.ceil(KEPT_BYTES / (TAIL_BYTES * pgs.length)));
  const sealed = countLeading(runs, isSealed);
  const closed = countLeading(runs, ({ lastLsn }) => lastLsn !== null);
  if (closed - sealed <= 2 * keptRuns) return manifest;
  const sealable = pgs.map((config) => ({
    pg: config.pg,
    lsn: QuorumSet.of(config).reachedByWriteQuorum((node) => sealableLsn(config.pg, node)),
  }));
  const isSealable = (run: Run): boolean =>
    sealable.every(({ pg, lsn }) => (closingTail(run, pg) ?? NO_LSN) <= lsn);
  let count = sealed;
  while (count < closed - keptRuns && isSealable(runs[count] as Run)) count += 1;
  return count === sealed ? manifest : { ...manifest, runs: sealRuns(manifest, count, retention) };
}
