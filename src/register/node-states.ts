/** Interprets the cluster register's lists of storage nodes that are draining, lost, vacated or removed. */
import type { NodeId } from '../log/lsn.ts';
import type { ClusterNode, ClusterValue } from './values.ts';

export type NodeLists = Pick<ClusterValue, 'nodes' | 'draining' | 'lost' | 'vacated'>;

export function isLost({ lost }: Pick<ClusterValue, 'lost'>, node: NodeId): boolean {
  return lost?.includes(node) === true;
}

export function isVacated({ vacated }: Pick<ClusterValue, 'vacated'>, node: NodeId): boolean {
  return vacated?.includes(node) === true;
}

/** Nothing new is placed on such a node, and no cleanup waits for it, because it may never return. */
export function isOutOfService(cluster: Pick<ClusterValue, 'draining' | 'lost'>, node: NodeId): boolean {
  return cluster.draining.includes(node) || isLost(cluster, node);
}

/** Returns true if the node is lost and nothing is left on it, so that a call to it would only waste time. */
export function isGone(cluster: NodeLists, node: NodeId): boolean {
  return isLost(cluster, node) && isVacated(cluster, node);
}

/** Returns the nodes that are not gone. */
export function presentNodes(cluster: NodeLists): readonly ClusterNode[] {
  return cluster.nodes.filter(({ nodeId }) => !isGone(cluster, nodeId));
}

/** Includes the removed nodes, which an outdated process may still have placed a segment on. */
export function everyNode({
  nodes,
  removed = [],
}: Pick<ClusterValue, 'nodes' | 'removed'>): readonly ClusterNode[] {
  return removed.length === 0 ? nodes : [...nodes, ...removed];
}
