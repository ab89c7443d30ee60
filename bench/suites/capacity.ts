/**
 * Measures many volumes on one compute node, and how their load spreads when more nodes join.
 *
 * The time to balance runs from the new nodes' readiness to the last move. Balanced means that no node has
 * more than 1.3 times the mean load or number of volumes. A node that stops hands all its volumes to one
 * other at once, whose threads then start on the same cores, which delays commits.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { measureCacheMemory } from '../capacity/cache-memory.ts';
import { measureManyVolumes } from '../capacity/many-volumes.ts';
import { measureScaling } from '../capacity/scaling.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteContext, SuiteOutcome } from '../suite.ts';

export const capacity: Suite = {
  name: 'capacity',
  run: async (context) => {
    for (const measure of [measureCommits, measureCacheMemory, measureScaling])
      context.found(await measure(context));
    return { tables: [], targets: [], results: {} };
  },
};

async function measureCommits(context: SuiteContext): Promise<SuiteOutcome> {
  const why = 'this suite cannot read the CPU time of a cluster at --url';
  const options = { isApart: true, storageProcesses: DEFAULT_STORAGE_PROCESSES };
  const { own, target } = await ownCluster(context, why, options);
  return measureManyVolumes(context, own, target);
}
