/** Tells whether a cluster's disks are still in use where they were when its backup was recorded. */
import { hostname } from 'node:os';
import { directoryIn, isCopyOf } from '../../../src/adapters/cluster-names.ts';
import type { Home } from '../../../src/register/protections.ts';
import type { ClusterNode } from '../../../src/register/values.ts';
import type { Kinship } from './rules.ts';

export function homeOf(clusterName: string, nodes: readonly ClusterNode[]): Home {
  return directoryIn(clusterName) === null
    ? { clusterName, hostName: '', addresses: nodes.map(({ address }) => address) }
    : { clusterName, hostName: hostname(), addresses: [] };
}

/**
 * `own` must have only the storage nodes that the operator has listed. A copy's record still has the original's
 * address for every other node.
 */
export function kinshipOf(own: Home, recorded: Home): Kinship {
  const [now, before] = [directoryIn(own.clusterName), directoryIn(recorded.clusterName)];
  if (now !== null && before !== null) {
    if (isCopyOf(own.clusterName, recorded.clusterName)) return 'copy';
    const isRenamed = now.device === before.device && now.inode === before.inode;
    // A restart may change a device's number or a container's host name, and some file systems keep no inodes.
    const isInPlace =
      now.path === before.path && (now.inode === before.inode || own.hostName === recorded.hostName);
    return isRenamed || isInPlace ? 'same' : 'elsewhere';
  }
  const hasSameAddress = own.addresses.some((address) => recorded.addresses.includes(address));
  if (own.clusterName === recorded.clusterName) return hasSameAddress ? 'same' : 'elsewhere';
  // With another name at other addresses, the operator has declared another cluster.
  return hasSameAddress ? 'elsewhere' : 'copy';
}
