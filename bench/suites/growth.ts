/**
 * Measures selects and updates of random rows while the table grows from the size of the page cache to a
 * hundred times that. Half of the clients read and half write. Commits make SQLite drop each connection's
 * private cache, so the compute node's page cache determines the result.
 */
import type { ComputeNodeStatus } from '../../compute-node/monitoring/status.ts';
import type { EngineStatus } from '../../compute-node/engine/api.ts';
import { TidemarkError } from '../../src/base/errors.ts';
import { MIB, PAGE_SIZE_BYTES } from '../../src/base/limits.ts';
import { contest, placingsIn, type Standing } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import type { Metrics, Operation } from '../load.ts';
import { metric } from '../report.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Chart, Suite, Table } from '../suite.ts';
import { contenderOf } from '../ways/crew.ts';
import { openWays } from '../ways/open.ts';
import type { SqlClient } from '../ways/way.ts';
import { anyId, fillTable, insertRows, payload, rowsFrom } from '../workloads/rows.ts';

const TABLE = 'bench_growth';
/** The cache is small, so that a hundred times its size loads in seconds, or in minutes in a full run. */
const QUICK_CACHE_BYTES = MIB / 4;
const FULL_CACHE_BYTES = 4 * MIB;
const FACTORS = [1, 3, 10, 30, 100];
/** The size of a row, including its share of the page overhead. */
const ROW_BYTES = 114;
const KINDS = ['select', 'update'] as const;

interface Step {
  /** The measured ratio of data size to page cache size. */
  readonly ratio: number;
  readonly sizeBytes: number;
  /** The share of SQLite's page requests that hit the cache. */
  readonly cachedShare: number;
  readonly standings: readonly Standing[];
}

export const growth: Suite = {
  name: 'growth',
  run: async (context) => {
    const cacheBytes = context.isQuick ? QUICK_CACHE_BYTES : FULL_CACHE_BYTES;
    const { target } = await ownCluster(
      context,
      'this suite cannot set the page cache size of a cluster at --url',
      {
        computeArgs: ['--page-cache-bytes', String(cacheBytes)],
      },
    );
    const clients = context.load.clients ?? [8];
    if (Math.min(...clients) < 2) {
      throw new TidemarkError(
        'BAD_REQUEST',
        'this suite needs at least two clients, because half read and half write',
        {
          nextStep: 'Use --clients with numbers of 2 or more.',
        },
      );
    }
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
    const [way] = await openWays(context, ['WebSocket']);
    const loader = await way!.connect();
    context.closeLater(() => loader.close());
    await fillTable(loader, TABLE, 0);
    const steps: Step[] = [];
    let rows = 0;
    for (const factor of FACTORS) {
      context.say(`Growing the table to ${factor} × the page cache…`);
      const wanted = Math.ceil((factor * cacheBytes) / ROW_BYTES);
      await insertRows(loader, TABLE, rowsFrom(rows + 1, wanted));
      rows = wanted;
      await admin.settled();
      for (const count of clients) {
        const before = await engineStatus(admin, target.volume);
        const standings = await contest({
          contenders: [
            contenderOf(way!, (client, index) => (index % 2 === 0 ? reader : writer)(client, wanted)),
          ],
          clients: [count],
          load: { ...context.load, rounds: context.isQuick ? 1 : context.load.rounds },
          say: context.say,
        });
        const after = await engineStatus(admin, target.volume);
        const hits = after.pageCache.hits - before.pageCache.hits;
        const misses = after.pageCache.misses - before.pageCache.misses;
        const sizeBytes = after.databasePages * PAGE_SIZE_BYTES;
        const ratio = sizeBytes / cacheBytes;
        steps.push({ ratio, sizeBytes, cachedShare: hits / (hits + misses), standings });
      }
    }
    return {
      tables: KINDS.map((kind) => tableOf(kind, steps, cacheBytes)),
      charts: [
        chartOf('Operations per second', '/s', steps, ({ perSecond }) => perSecond),
        chartOf('Tail latency (p99)', 'ms', steps, ({ p99Ms }) => p99Ms),
      ],
      targets: [],
      results: { cacheBytes, steps },
    };
  },
};

function reader(client: SqlClient, rows: number): Operation {
  return async () => {
    const found = await client.run(`SELECT v FROM ${TABLE} WHERE id = ?`, [anyId(rows)]);
    if (found !== 1) throw new TidemarkError('CORRUPT', `a select found ${found} rows, not 1`);
    return 'select';
  };
}

function writer(client: SqlClient, rows: number): Operation {
  return async () => {
    await client.run(`UPDATE ${TABLE} SET v = ? WHERE id = ?`, [payload(), anyId(rows)]);
    return 'update';
  };
}

async function engineStatus(admin: AdminDriver, volume: string): Promise<EngineStatus> {
  const { volumes } = await admin.json<ComputeNodeStatus>('GET', '/-/status');
  const engine = volumes.find(({ name }) => name === volume)?.engine;
  if (engine == null) throw new TidemarkError('INTERNAL', `volume ${volume} is not open`);
  return engine;
}

function tableOf(kind: (typeof KINDS)[number], steps: readonly Step[], cacheBytes: number): Table {
  return {
    title: `One-row ${kind}s by data size`,
    head: ['data : cache', 'MB', 'cache hits', 'clients', `${kind}s/s`, 'p50 ms', 'p99 ms'],
    rows: steps.flatMap(({ ratio, sizeBytes, cachedShare, standings }) =>
      placingsIn(kind, standings).map(({ clients, median }) => [
        `${metric(ratio)} ×`,
        (sizeBytes / 1e6).toFixed(1),
        `${(100 * cachedShare).toFixed(1)} %`,
        String(clients),
        metric(median.perSecond),
        median.p50Ms.toFixed(2),
        median.p99Ms.toFixed(2),
      ]),
    ),
    note: `Page cache of ${metric(cacheBytes / MIB)} MiB. Half of the clients select, half update, at the same time.`,
  };
}

function chartOf(
  title: string,
  yLabel: string,
  steps: readonly Step[],
  of: (found: Metrics) => number,
): Chart {
  const clients = [...new Set(steps.flatMap(({ standings }) => standings.map((one) => one.clients)))];
  return {
    title,
    xLabel: 'data : page cache',
    yLabel,
    xLog: true,
    yLog: true,
    series: clients.flatMap((count) =>
      KINDS.map((kind) => ({
        name: clients.length === 1 ? `${kind}s` : `${kind}s, ${count} clients`,
        points: steps.flatMap(({ ratio, standings }) =>
          placingsIn(kind, standings)
            .filter((placing) => placing.clients === count)
            .map(({ median }) => [ratio, of(median)] as const),
        ),
      })),
    ),
  };
}
