/** Assigns the storage nodes of a local cluster to processes. */
import { badRequest } from '../../src/base/errors.ts';
import type { ClusterNode } from '../../src/register/values.ts';

/**
 * One process per zone uses half the memory of one per node, and all guarantees survive the loss of a zone.
 */
export const DEFAULT_STORAGE_PROCESSES = 3;

export interface StorageProcess {
  /** The node id, the zone name, or `storage` if one process runs all nodes. */
  readonly name: string;
  readonly nodes: readonly ClusterNode[];
}

/** Groups the nodes. Throws BAD_REQUEST unless `count` is 1, the number of zones or the number of nodes. */
export function storageProcesses(nodes: readonly ClusterNode[], count: number): readonly StorageProcess[] {
  const zones = [...new Set(nodes.map(({ az }) => az))];
  if (count === nodes.length) return nodes.map((node) => ({ name: node.nodeId, nodes: [node] }));
  if (count === zones.length) {
    return zones.map((zone) => ({ name: zone, nodes: nodes.filter(({ az }) => az === zone) }));
  }
  if (count === 1) return [{ name: 'storage', nodes }];
  throw badRequest(
    `${nodes.length} storage nodes in ${zones.length} zones cannot run in ${count} processes`,
    { nextStep: `Choose 1, ${zones.length} (one for each zone) or ${nodes.length} (one for each node).` },
  );
}
