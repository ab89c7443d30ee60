/**
 * A new storage node learns who its peers are from the cluster that it is to join, instead of from a list
 * typed by hand.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { AdminClient } from '../client/admin.ts';
import type { Target } from '../client/target.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { PeerAgents } from '../../src/adapters/tls/agents.ts';

/** With a certificate, the compute node is asked by mutual TLS: nobody outside the cluster names the peers. */
export function asMember(target: Target, tls: Tls | null): Target {
  if (tls === null) return target;
  const httpOrigin = target.httpOrigin.replace(
    /^http:(.*?)(:\d+)?$/,
    (_, host, port = ':80') => `https:${host}${port}`,
  );
  return { ...target, httpOrigin, httpsAgent: new PeerAgents(tls).for(new URL(httpOrigin)) };
}

/**
 * All storage nodes, the new one included; `cluster` is any compute node. Those that keep the cluster's own
 * registers come first: every process takes the first two of each zone for them.
 */
export async function nodesToJoin(cluster: Target, self: ClusterNode): Promise<readonly ClusterNode[]> {
  const known = await new AdminClient(cluster).nodes();
  const nodes = [...known.filter((node) => node.bootstrap), ...known.filter((node) => !node.bootstrap)].map(
    ({ nodeId, az, address }): ClusterNode => ({ nodeId, az, address }),
  );
  const namesake = nodes.find(({ nodeId }) => nodeId === self.nodeId);
  if (namesake === undefined) return [...nodes, self];
  if (namesake.az === self.az && namesake.address === self.address) return nodes;
  throw new TidemarkError(
    'BAD_REQUEST',
    `the cluster knows ${self.nodeId} in ${namesake.az} at ${namesake.address}, not in ${self.az} at ${self.address}`,
    { nextStep: 'Give it a name of its own, or start it where the cluster knows it.' },
  );
}
