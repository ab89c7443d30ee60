/**
 * Measures one-row selects and updates on data four times the size of the memory cache, with a cache file. The
 * references are a compute node that holds all data in memory, and PostgreSQL. Both compute nodes use the same
 * storage nodes, each with its own clone of the data.
 */
import { MIB } from '../../src/base/limits.ts';
import { contest, findStanding, type Standing, standingsTable, warmUp } from '../contest.ts';
import { importTable, MB, TABLE } from '../imported-table.ts';
import { joinComputeNode } from '../joining-node.ts';
import { request } from '../many-volumes.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { openSqlPeers } from '../peers/open.ts';
import { untilAtRest } from '../process-io.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atLeast, ratio } from '../target.ts';
import type { SqlClient, SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { fillTable } from '../workloads/rows.ts';
import { selects } from '../workloads/select.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

/** The table is four times as large, which is a gigabyte in a full run. */
const CACHE_MIB = { quick: 16, full: 256 };
const CLIENTS = 32;
const [FILE, MEMORY] = ['with a cache file', 'all in memory'];
const NO_FILE = '--cache-disk-bytes=0';

export async function measureBeyondCache(context: SuiteContext): Promise<SuiteOutcome> {
  const { own, target, admin } = await ownCluster(
    context,
    'this suite cannot add compute nodes to a cluster at --url',
    {
      ...LIKE_UP,
      computeArgs: ['--page-cache-bytes=16MiB', NO_FILE],
    },
  );
  const cacheMib =
    context.megabytes === undefined
      ? CACHE_MIB[context.isQuick ? 'quick' : 'full']
      : Math.ceil(context.megabytes / 4);
  const peers = await openSqlPeers(context, undefined, cacheMib);
  const { rows } = await importTable(context, target, (4 * cacheMib * MIB) / MB);
  for (const peer of peers) await prepareWorkload({ prepare: (client) => fillPostgres(client, rows) }, peer);
  await untilAtRest(own.storagePids);

  /** Starts a compute node, and lets it read the whole table once. */
  const start = async (name: string, volume: string, ...args: string[]): Promise<SqlWay> => {
    context.say(`Starting a compute node (${name})…`);
    await admin.json('POST', '/-/clones', { source: target.volume, name: volume });
    const { url } = await joinComputeNode(context, own, [`--compute-id=${volume}`, ...args]);
    const joined = { ...target, httpOrigin: url, volume };
    await request(joined, `SELECT count(*) FROM ${TABLE}`);
    return { ...wsWay(joined), name };
  };
  const withFile = await start(FILE, 'file', `--page-cache-bytes=${cacheMib}MiB`);
  const inMemory = await start(MEMORY, 'memory', `--page-cache-bytes=${8 * cacheMib}MiB`, NO_FILE);

  const where = `on four times the cache of ${cacheMib} MiB`;
  const compare = async (kind: 'selects' | 'updates'): Promise<Standing[]> => {
    await untilAtRest(own.storagePids);
    const workload = { selects, updates }[kind](TABLE, rows);
    const contenders = [inMemory, withFile, ...peers].map((way) => workloadContender(workload, way));
    for (const contender of contenders) await warmUp(contender, CLIENTS, context);
    return contest({ ...context, contenders, clients: context.load.clients ?? [CLIENTS] });
  };
  const found = { selects: await compare('selects'), updates: await compare('updates') };
  const relative = (kind: keyof typeof found, reference: string, least: number) => {
    const rate = (name: string): number | undefined => findStanding(found[kind], name, CLIENTS)?.perSecond;
    return atLeast(
      `${kind} ${FILE}, relative to ${reference}`,
      least,
      '×',
      ratio(rate(FILE), rate(reference)),
    );
  };
  const kinds = Object.entries(found);
  return {
    tables: kinds.map(([kind, standings]) => standingsTable(`One-row ${kind} ${where}`, kind, standings)),
    targets: [
      relative('selects', MEMORY, 0.7),
      relative('updates', MEMORY, 0.7),
      relative('updates', 'PostgreSQL', 1),
    ],
    results: Object.fromEntries(kinds.map(([kind, standings]) => [`${kind} ${where}`, standings])),
  };
}

/** PostgreSQL ends its deferred work before it is measured. */
async function fillPostgres(client: SqlClient, rows: number): Promise<void> {
  await fillTable(client, TABLE, rows);
  for (const sql of [`VACUUM ANALYZE ${TABLE}`, 'CHECKPOINT']) await client.run(sql, []);
}
