/**
 * Finds a volume's newest commit within given bounds by querying one segment of each PG (segment-request.ts;
 * storage-node/core/pages/commit-index.ts). A commit belongs to the PG of its last record, so the result is
 * the newest commit that any PG reports.
 */
import { TidemarkError } from '../../../../src/base/errors.ts';
import { type Lsn, NO_LSN, type NodeId, type PgIndex, type RunId } from '../../../../src/log/lsn.ts';
import { lastStateOf } from '../../../../src/log/run.ts';
import type { FindCommitRequest } from '../../../../src/messages/history.ts';
import type { ManifestValue } from '../../../../src/register/values.ts';
import { QuorumSet } from '../../../../src/quorum/quorum-set.ts';
import { ANY_TIME, foundPoint, planTime } from '../../../../src/timeline/resolve-point-in-time.ts';
import { closingTail, runById } from '../../../../src/timeline/visibility.ts';
import { type RequestOptions, querySegment } from './segment-request.ts';

export interface FoundCommit {
  readonly lsn: Lsn;
  readonly micros: number;
}

export interface CommitBounds {
  readonly run: RunId;
  readonly throughLsn: Lsn;
  readonly throughMicros: number;
}

/**
 * Returns null if the run has no commit within the bounds. For the open run, `tailOf` gives the SCL that a
 * segment needs to hold its PG up to `throughLsn`; the writer knows a tighter value than the default. Rejects
 * with NO_QUORUM if no segment of a PG responds.
 */
export async function findCommit(
  options: RequestOptions,
  manifest: ManifestValue,
  bounds: CommitBounds,
  tailOf: (pg: PgIndex) => Lsn = () => bounds.throughLsn,
): Promise<FoundCommit | null> {
  const run = runById(manifest.runs, bounds.run);
  if (run === null) throw new TidemarkError('CUT', `run ${bounds.run} does not exist`);
  const found = await Promise.all(
    manifest.pgs.map((config): Promise<FoundCommit | null> => {
      const closing = closingTail(run, config.pg);
      if (closing !== null && closing < run.firstLsn) return Promise.resolve(null);
      const requiredScl = Math.min(bounds.throughLsn, closing ?? tailOf(config.pg)) as Lsn;
      const request = {
        clusterId: options.clusterId,
        volume: manifest.volume,
        pg: config.pg,
        ...bounds,
        fromLsn: run.firstLsn,
        requiredScl,
      };
      return queryPg(options, QuorumSet.of(config).nodes, request);
    }),
  );
  return found.reduce((newest, commit) => {
    if (commit === null) return newest;
    return newest === null || commit.lsn > newest.lsn ? commit : newest;
  }, null);
}

/**
 * Returns the volume's state at a time: the newest commit stamped by then, or else the start of the run that
 * was the head. Returns null if the volume did not exist yet.
 */
export async function stateAt(
  options: RequestOptions,
  manifest: ManifestValue,
  durableLsn: Lsn,
  micros: number,
  tailOf: (pg: PgIndex, at: Lsn) => Lsn = (_pg, at) => at,
): Promise<FoundCommit | null> {
  const bounds = planTime(manifest.runs, durableLsn, micros);
  if (bounds === null) return null;
  const commit = await findCommit(options, manifest, bounds, (pg) => tailOf(pg, bounds.throughLsn));
  const openedAtMicros = runById(manifest.runs, bounds.run)?.openedAtMicros ?? 0;
  return commit ?? { lsn: foundPoint(manifest, bounds, null).lsn, micros: openedAtMicros };
}

/**
 * Returns the newest state at or below an LSN that a storage node has reported as settled. That
 * LSN may lie inside a large commit, and is then no state.
 */
export async function stateThrough(options: RequestOptions, manifest: ManifestValue, lsn: Lsn): Promise<Lsn> {
  const run = manifest.runs.findLast(({ firstLsn }) => firstLsn - 1 <= lsn);
  if (run === undefined) return NO_LSN;
  const last = lastStateOf(run);
  if (last !== null && last <= lsn) return last;
  const bounds = { run: run.id, throughLsn: lsn, throughMicros: ANY_TIME };
  const commit = lsn < run.firstLsn ? null : await findCommit(options, manifest, bounds);
  return commit?.lsn ?? ((run.firstLsn - 1) as Lsn);
}

async function queryPg(
  options: RequestOptions,
  nodes: readonly NodeId[],
  request: FindCommitRequest,
): Promise<FoundCommit | null> {
  const reply = await querySegment(options, nodes, 'findCommit', request, 'the commit times');
  return reply.lsn === NO_LSN ? null : { lsn: reply.lsn, micros: reply.commitTimeMicros };
}
