/**
 * Measures one client with zones apart, as a deployment has them, within a run that is otherwise on loopback. A further
 * compute node reaches four of the warm storage nodes through a delay, and so do four standbys of a further PostgreSQL.
 */
import { type Contender, labelOf, latencyCells, type Standing } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { joinComputeNode } from '../joining-node.ts';
import { openSqlPeers } from '../peers/open.ts';
import type { OwnCluster, SuiteContext, Table } from '../suite.ts';
import { wsWay } from '../ways/ws.ts';
import { prepareWorkload, type Workload, workloadContender } from '../workloads/workload.ts';
import type { Delays } from '../zones/delays.ts';
import { NEAR_COPIES, routeAcrossZones } from '../zones/distant-zones.ts';

/** This is a usual round trip between the zones of one region. */
export const DISTANT_ZONES_MS = 2;
const VOLUME = 'bench-distant';

export async function openDistantContenders(
  context: SuiteContext,
  { own, target }: { readonly own: OwnCluster; readonly target: WsTarget },
  delays: Delays,
  workload: Workload,
): Promise<readonly Contender[]> {
  const nodes = await routeAcrossZones(own.nodes, delays, context);
  const { url } = await joinComputeNode(context, { ...own, nodes }, [`--compute-id=${VOLUME}`]);
  const distant = { ...target, httpOrigin: url, volume: VOLUME };
  // The compute node that creates and first uses a volume becomes its primary.
  const admin = new AdminDriver(distant);
  await admin.json('POST', '/-/volumes', { name: VOLUME }).finally(() => admin.close());
  // The user has already been told what is started or skipped.
  const peers = await openSqlPeers({ ...context, say: () => {} }, { delays, nearStandbys: NEAR_COPIES - 1 });
  const ways = [wsWay(distant), ...peers];
  for (const way of ways) await prepareWorkload(workload, way);
  return ways.map((way) => workloadContender(workload, way));
}

export function distantTable(standings: readonly Standing[]): Table {
  return {
    title: `One client, with four of the six copies a round trip of ${DISTANT_ZONES_MS} ms away`,
    head: ['', 'p50 ms', 'p99 ms'],
    rows: standings.map((standing) => {
      const { p50, p99 } = latencyCells(standing);
      return [labelOf(standing.contender), p50, p99];
    }),
  };
}
