/**
 * Plans the volume's protection groups. The next PG is planned as the highest page approaches the end of the
 * last one, so that it is committed (writer-manifests.ts) before a record needs it.
 *
 * Invariant: the members of a planned PG never change before it is committed, because records already link to
 * it.
 */
import { TidemarkError } from '../../../src/base/errors.ts';
import type { NodeId, PgIndex } from '../../../src/log/lsn.ts';
import { QuorumSet } from '../../../src/quorum/quorum-set.ts';
import { type ClusterValue, FIRST_CONFIG_VERSION, type PgConfig } from '../../../src/register/values.ts';
import { avoidDraining, placeSix } from '../../cluster/placement.ts';

/** A manifest with this many PGs still fits in one message. With 10 GiB PGs, the limit is 80 TiB. */
export const MAX_PGS = 8_192;

/**
 * Returns how many PGs a volume needs if its highest page is `page`. The next PG is added when the last one
 * is half full.
 */
export function wantedPgs(page: number, pgPages: number): number {
  return Math.min(MAX_PGS, Math.floor((page - 1 + Math.ceil(pgPages / 2)) / pgPages) + 1);
}

export function checkPgFits(pg: PgIndex): void {
  if (pg < MAX_PGS) return;
  throw new TidemarkError('TOO_LARGE', `PG ${pg} exceeds the limit of ${MAX_PGS} PGs per volume`, {
    nextStep: 'Create volumes with larger protection groups.',
  });
}

/**
 * Plans the PGs after `known`, up to `count` in total, on the nodes with the fewest of this volume's
 * segments.
 */
export function planPgs(
  known: readonly PgConfig[],
  count: number,
  cluster: ClusterValue,
): readonly PgConfig[] {
  const loads = avoidDraining(cluster, segmentsPerNode(known));
  const added: PgConfig[] = [];
  while (known.length + added.length < count) {
    const members = placeSix(cluster.nodes, loads);
    const pg = (known.length + added.length) as PgIndex;
    added.push({ pg, configVersion: FIRST_CONFIG_VERSION, members, proposed: null });
    for (const node of members) loads.set(node, (loads.get(node) ?? 0) + 1);
  }
  return added;
}

function segmentsPerNode(pgs: readonly PgConfig[]): Map<NodeId, number> {
  const loads = new Map<NodeId, number>();
  for (const config of pgs) {
    for (const node of QuorumSet.of(config).nodes) loads.set(node, (loads.get(node) ?? 0) + 1);
  }
  return loads;
}
