/**
 * Measures many volumes on one compute node, and how their load spreads when more nodes join.
 *
 * The time to balance runs from the new nodes' readiness to the last move. Balanced means that no node has
 * more than 1.3 times the mean load or number of volumes. A node that stops hands all its volumes to one
 * other at once, whose threads then start on the same cores, which delays commits.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { measureManyVolumes } from '../writers/many-volumes.ts';
import { measureCacheMemory } from './cache-memory.ts';
import { measureScaling } from './scaling.ts';
import { startTenantCluster } from './tenant-cluster.ts';

export async function measureCapacity(context: SuiteContext): Promise<SuiteOutcome> {
  const { own, target } = await startTenantCluster(context, { storageProcesses: DEFAULT_STORAGE_PROCESSES });
  context.found(await measureManyVolumes(context, own, target));
  context.found(await measureCacheMemory(context));
  return measureScaling(context);
}
