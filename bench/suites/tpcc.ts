/**
 * Compares TPC-C's mix, with one request per statement, with PostgreSQL. The standard's consistency
 * conditions must hold at the end.
 */
import { TidemarkError } from '../../src/base/errors.ts';
import { contest, placingsIn, type Placing, standingsCharts, standingsTable } from '../contest.ts';
import { openSqlPeers } from '../peers/open.ts';
import { metric } from '../report.ts';
import type { Suite, Table } from '../suite.ts';
import { openWays } from '../ways/open.ts';
import type { SqlWay } from '../ways/way.ts';
import { findBreaches } from '../workloads/tpcc/consistency.ts';
import type { Scale } from '../workloads/tpcc/tables.ts';
import { KINDS, tpcc as workload } from '../workloads/tpcc/workload.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const QUICK: Scale = { warehouses: 1, items: 5_000, customersPerDistrict: 100 };
const FULL: Scale = { warehouses: 2, items: 100_000, customersPerDistrict: 3_000 };
/** Some transaction types make up only 4 % of the mix. */
const LEAST_DURATION_MS = 4_000;

export const tpcc: Suite = {
  name: 'tpcc',
  run: async (context) => {
    const scale = context.isQuick ? QUICK : FULL;
    const ways = [
      ...(await openWays(context, ['in process', 'WebSocket'])),
      ...(await openSqlPeers(context)),
    ];
    for (const way of ways) {
      context.say(`Loading data (${way.name})…`);
      await prepareWorkload(workload(scale), way);
    }
    const standings = await contest({
      contenders: ways.map((way) => workloadContender(workload(scale), way)),
      clients: context.load.clients ?? (context.isQuick ? [8] : [1, 8, 32]),
      load: {
        ...context.load,
        rounds: context.isQuick ? 1 : context.load.rounds,
        durationMs: Math.max(context.load.durationMs, LEAST_DURATION_MS),
      },
      say: context.say,
    });
    for (const way of ways) await requireConsistency(way);
    const newOrders = placingsIn('New-Order', standings);
    return {
      tables: [
        newOrdersTable(scale, newOrders),
        ...KINDS.map((kind) => standingsTable(kind, 'transactions', placingsIn(kind, standings))),
      ],
      charts: context.isQuick ? [] : standingsCharts('new orders', newOrders),
      targets: [],
      results: { scale, standings },
    };
  },
};

async function requireConsistency(way: SqlWay): Promise<void> {
  const client = await way.connect();
  try {
    const [breach] = await findBreaches(client);
    if (breach !== undefined) throw new TidemarkError('CORRUPT', `${way.name}: ${breach}`);
  } finally {
    await client.close();
  }
}

function newOrdersTable(scale: Scale, newOrders: readonly Placing[]): Table {
  const { warehouses, items, customersPerDistrict } = scale;
  const size = `${warehouses} warehouse${warehouses === 1 ? '' : 's'}, ${metric(items)} items, ${metric(customersPerDistrict)} customers in each district`;
  const standard =
    scale === FULL
      ? 'as in the standard'
      : `the standard has ${metric(FULL.items)} and ${metric(FULL.customersPerDistrict)}`;
  return {
    title: 'TPC-C',
    head: ['', 'clients', 'new orders/min'],
    rows: newOrders.map(({ contender, clients, median }) => [
      contender,
      String(clients),
      metric(median.perSecond * 60),
    ]),
    note:
      `${size} (${standard}). There is no think time, so this is not a tpmC result. ` +
      'PostgreSQL uses its default isolation (READ COMMITTED), and Tidemark is serializable.',
  };
}
