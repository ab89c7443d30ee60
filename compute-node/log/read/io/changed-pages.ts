/**
 * Finds the pages of a volume that have records in given LSN ranges, across all its PGs
 * (storage-node/core/pages/change-index.ts). A clone's nodes also answer for ranges of its ancestors, which
 * they keep as bases even after the ancestor is dropped.
 */
import type { Lsn, PageNumber, PgIndex } from '../../../../src/log/lsn.ts';
import { QuorumSet } from '../../../../src/quorum/quorum-set.ts';
import type { ManifestValue, PgConfig } from '../../../../src/register/values.ts';
import type { LsnStretch } from '../../../../src/timeline/ancestry.ts';
import { type RequestOptions, querySegment } from './segment-request.ts';

/**
 * `requiredScl` gives the SCL that a segment needs to hold all of its PG's records in a range. A value at or
 * below the start of the range means the PG has none. Rejects with NO_QUORUM if no segment of a PG responds.
 */
export async function changedPages(
  options: RequestOptions,
  { pgs }: Pick<ManifestValue, 'pgs'>,
  stretches: readonly LsnStretch[],
  requiredScl: (pg: PgIndex, stretch: LsnStretch) => Lsn,
  abovePage = 0 as PageNumber,
): Promise<ReadonlySet<PageNumber>> {
  const pages = new Set<PageNumber>();
  const requests = stretches.flatMap((stretch) =>
    pgs.flatMap((config) => {
      const scl = requiredScl(config.pg, stretch);
      return scl <= stretch.afterLsn ? [] : [queryPg(options, config, stretch, scl, abovePage, pages)];
    }),
  );
  await Promise.all(requests);
  return pages;
}

async function queryPg(
  options: RequestOptions,
  config: PgConfig,
  { volume, afterLsn, throughLsn }: LsnStretch,
  requiredScl: Lsn,
  abovePage: PageNumber,
  pages: Set<PageNumber>,
): Promise<void> {
  const { nodes } = QuorumSet.of(config);
  let afterPage = abovePage;
  for (;;) {
    const range = { volume, pg: config.pg, afterLsn, throughLsn, requiredScl, afterPage };
    const request = { clusterId: options.clusterId, ...range };
    const reply = await querySegment(options, nodes, 'changedPages', request, 'the changed pages');
    for (const page of reply.pages) pages.add(page);
    const last = reply.pages[reply.pages.length - 1];
    if (reply.done || last === undefined) return;
    afterPage = last;
  }
}
