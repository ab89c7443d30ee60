/**
 * Measures many writers on a cluster with one storage process per zone: interactive transactions of clients
 * that are a network hop away, the memory of open transactions, and the cost of writing to many volumes.
 *
 * Clients use WebSocket, and wait on a timer before each request to either system. BEGIN travels with the
 * first statement, as in `@libsql/client`. Timers are late on a busy machine, so the report shows the
 * measured delay.
 *
 * Concurrent transactions run in the exported `concurrentTransaction` loop with its defaults. PostgreSQL uses
 * READ COMMITTED and row locks, whereas Tidemark is serializable. A retry keeps its input and counts towards
 * the transaction's latency. Conflicts are a share of all attempts to write. The suite fails if a workload's
 * invariants do not hold afterwards on either system.
 *
 * The other two parts have no delay. The memory of open transactions includes their connections. The CPU time
 * for many volumes is that of the compute node and the storage nodes, without the clients.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { ownCluster } from '../own-cluster.ts';
import { openSqlPeers } from '../peers/open.ts';
import type { Suite } from '../suite.ts';
import { wsWay } from '../ways/ws.ts';
import { measureManyVolumes } from '../writers/many-volumes.ts';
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
