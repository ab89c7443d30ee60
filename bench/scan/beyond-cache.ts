/** Compares one-row selects and updates with PostgreSQL, on data four times the size of each system's cache. */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { MIB } from '../../src/base/limits.ts';
import { contest, findStanding, standingsTable, warmUp, withNotes } from '../contest.ts';
import { ownCluster } from '../own-cluster.ts';
import { openSqlPeers } from '../peers/open.ts';
import { SHARED_BUFFERS_MIB } from '../peers/postgres.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteContext } from '../suite.ts';
import { ratio } from '../target.ts';
import { wsWay } from '../ways/ws.ts';
import { fillTable } from '../workloads/rows.ts';
import { selects } from '../workloads/select.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const TABLE = 'bench_beyond_cache';
/** A row of the simple workloads takes about this much, with its share of the page. */
const ROW_BYTES = 114;
const ROWS = Math.round((4 * SHARED_BUFFERS_MIB * MIB) / ROW_BYTES);
const CLIENTS: readonly number[] = [1, 32];

export async function measureBeyondCache(context: SuiteContext): Promise<void> {
  const { own, target } = await ownCluster(context, 'this suite cannot set the cache of a cluster at --url', {
    isApart: true,
    storageProcesses: DEFAULT_STORAGE_PROCESSES,
    computeArgs: [`--page-cache-bytes=${SHARED_BUFFERS_MIB * MIB}`],
  });
  const ours = wsWay(target);
  const ways = [ours, ...(await openSqlPeers(context))];
  for (const way of ways) {
    context.say(`Loading ${ROWS.toLocaleString('en')} rows (${way.name})…`);
    await prepareWorkload({ prepare: (client) => fillTable(client, TABLE, ROWS) }, way);
  }
  await untilAtRest(own.storagePids);
  const { load, say } = context;
  const clients = load.clients ?? CLIENTS;
  for (const [kind, workload] of [
    ['selects', selects(TABLE, ROWS)],
    ['updates', updates(TABLE, ROWS)],
  ] as const) {
    const contenders = ways.map((way) => workloadContender(workload, way));
    for (const contender of contenders) await warmUp(contender, Math.max(...clients), context);
    const standings = await contest({ contenders, clients, load, say });
    const ratios = clients.flatMap((count) => {
      const rate = (name: string) => findStanding(standings, name, count)?.perSecond;
      const found = ratio(rate(ours.name), rate('PostgreSQL'));
      return found === null ? [] : [`At ${count}, Tidemark has ${found.toFixed(2)} times PostgreSQL's rate.`];
    });
    const title = `One-row ${kind} on four times the cache of ${SHARED_BUFFERS_MIB} MiB`;
    const table = withNotes(standingsTable(title, kind, standings), ...ratios);
    context.found({ tables: [table], targets: [], results: { [kind]: standings } });
  }
}
