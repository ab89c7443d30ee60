/**
 * Measures many writers on a cluster with one storage process per zone: interactive transactions of clients
 * that are a network hop away, the memory of open transactions, and the cost of writing to many volumes.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { ownCluster } from '../own-cluster.ts';
import { openSqlPeers } from '../peers/open.ts';
import type { Suite } from '../suite.ts';
import { wsWay } from '../ways/ws.ts';
import { measureManyVolumes } from '../capacity/many-volumes.ts';
import { measureOpenTransactions } from '../writers/open-transactions.ts';
import { COMPARISONS, compareTransactions } from '../writers/transactions.ts';

export const writers: Suite = {
  name: 'writers',
  run: async (context) => {
    const why = 'this suite cannot read the memory and CPU time of a cluster at --url';
    const options = { isApart: true, storageProcesses: DEFAULT_STORAGE_PROCESSES };
    const { own, target } = await ownCluster(context, why, options);
    context.found(await measureOpenTransactions(context, target, own.pid('compute')));
    // This part also warms up the commit path for the comparisons with PostgreSQL.
    context.found(await measureManyVolumes(context, own, target));
    const [postgres = null] = await openSqlPeers(context);
    for (const comparison of COMPARISONS)
      context.found(await compareTransactions(context, comparison, wsWay(target), postgres));
    return { tables: [], targets: [], results: {} };
  },
};
