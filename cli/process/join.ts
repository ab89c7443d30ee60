/**
 * Lets a new storage node fetch its list of peers from the cluster that it joins, so that the operator need
 * not type it.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import type { ClusterNode } from '../../src/register/values.ts';
import { AdminClient } from '../../client/remote/admin.ts';
import type { Target } from '../../client/remote/target.ts';
import type { Tls } from '../../src/adapters/tls/tls.ts';
import { PeerAgents } from '../../src/adapters/tls/agents.ts';

/**
 * Switches `target` to mutual TLS if the node has a certificate, so that only a member can name its peers.
 */
export function asMember(target: Target, tls: Tls | null): Target {
  if (tls === null) return target;
  const httpOrigin = target.httpOrigin.replace(
    /^http:(.*?)(:\d+)?$/,
    (_, host, port = ':80') => `https:${host}${port}`,
  );
  return { ...target, httpOrigin, httpsAgent: new PeerAgents(tls).for(new URL(httpOrigin)) };
}

/**
 * Returns all storage nodes, including the new one. `cluster` is any compute node. The nodes that store the
 * cluster's own registers come first, because every process assumes they are the first two of each zone.
 */
export async function nodesToJoin(cluster: Target, self: ClusterNode): Promise<readonly ClusterNode[]> {
  const known = await new AdminClient(cluster).nodes();
  const nodes = [...known.filter((node) => node.bootstrap), ...known.filter((node) => !node.bootstrap)].map(
    ({ nodeId, az, address }): ClusterNode => ({ nodeId, az, address }),
  );
  const withSameId = nodes.find(({ nodeId }) => nodeId === self.nodeId);
  if (withSameId === undefined) return [...nodes, self];
  if (withSameId.az === self.az && withSameId.address === self.address) return nodes;
  throw new TidemarkError(
    'BAD_REQUEST',
    `the cluster has ${self.nodeId} registered in ${withSameId.az} at ${withSameId.address}, not in ${self.az} at ${self.address}`,
    { nextStep: 'Give this node a different id, or start it with the registered zone and address.' },
  );
}
