/**
 * Spreads each system's six copies over three zones, for --zone-delay. The writer shares its zone with two copies,
 * and the other four are a round trip away. A quorum of four therefore needs two of those.
 */
import type { ClusterNode } from '../../src/register/values.ts';
import { ownCluster } from '../own-cluster.ts';
import type { SuiteContext, SuiteScope } from '../suite.ts';
import type { Delays } from './delays.ts';

export const NEAR_COPIES = 2;

/** Returns the nodes as a writer in the first zone reaches them. */
export async function routeAcrossZones(
  direct: readonly ClusterNode[],
  delays: Delays,
  context: SuiteScope,
): Promise<readonly ClusterNode[]> {
  const isNear = ({ az }: ClusterNode): boolean => az === direct[0]?.az;
  const distant = direct.filter((node) => !isNear(node));
  return [...direct.filter(isNear), ...(await delays.beforeNodes(distant, context))];
}

/** Returns a context whose cluster has distant zones. */
export async function withDistantZones(context: SuiteContext, delays: Delays): Promise<SuiteContext> {
  let nodes: readonly ClusterNode[] = [];
  const { own, target } = await ownCluster(context, '--zone-delay works only with local storage nodes', {
    routeTo: async (direct) => {
      nodes = await routeAcrossZones(direct, delays, context);
      return nodes;
    },
  });
  const cluster = { target, own: { ...own, nodes } };
  return { ...context, cluster: async () => cluster };
}
