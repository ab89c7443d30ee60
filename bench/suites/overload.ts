/**
 * Measures how many writes succeed when a volume is offered more than it can run, and how soon it recovers. Both
 * workloads hold the writer lock for tens of milliseconds, so that the clients need little of the machine.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { chooseByName } from '../cases.ts';
import { type Counts, ImpatientClients, TIMEOUT_MS, TRIES } from '../impatient-load.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { atLeast } from '../target.ts';
import { openWays } from '../ways/open.ts';
import type { SqlClient } from '../ways/way.ts';

const OVERLOAD_MS = 10_000;
const CAPACITY_MS = 3_000;
const RECOVERY_MS = 5_000;
const CALM_CLIENTS = 3;
/** The application's own work in a transaction. */
const THINK_MS = 50;
const SLOW_INSERT = `INSERT INTO bench_overload
  SELECT count(*) FROM (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100000) SELECT i FROM n)`;

const OPERATIONS: Readonly<Record<string, (client: SqlClient) => Promise<unknown>>> = {
  writes: (client) => client.run(SLOW_INSERT, []),
  transactions: (client) =>
    client.transaction(async (inside) => {
      await sleep(THINK_MS);
      await inside.run('INSERT INTO bench_overload VALUES (1)', []);
    }, 'write'),
};

interface Point extends Counts {
  readonly name: string;
  /** The offered load, the successes during it, and the rate after it, each as a multiple of the capacity. */
  readonly offered: number;
  readonly served: number;
  readonly afterwards: number;
  readonly capacity: number;
}

export const overload: Suite = {
  name: 'overload',
  about: 'successes when a volume is offered up to ten times the writes that it can run',
  takes: ['cases'],
  run: async (context) => {
    const ways = await openWays(context, ['HTTP', 'WebSocket']);
    const cases = ways.flatMap((way) =>
      Object.entries(OPERATIONS).map(([name, operation]) => ({
        name: `${name}/${way.name.toLowerCase()}`,
        way,
        operation,
      })),
    );
    const points: Point[] = [];
    for (const { name, way, operation } of chooseByName(cases, context.cases)) {
      const setup = await way.connect();
      await setup.run('CREATE TABLE IF NOT EXISTS bench_overload (amount)', []);
      await setup.close();
      const clients = new ImpatientClients(way, operation);
      context.closeLater(() => clients.close());
      points.push(...(await measureCurve(context, name, clients)));
    }
    const percent = (share: number): string => `${Math.round(100 * share)}%`;
    const least = (pick: (point: Point) => number): number => 100 * Math.min(...points.map(pick));
    return {
      tables: [
        {
          title: 'Overload',
          head: ['case', 'capacity/s', 'offered', 'succeeded', 'refused', 'timeouts', 'errors', '5 s later'],
          rows: points.map((point) => [
            point.name,
            point.capacity.toFixed(1),
            `${point.offered}×`,
            percent(point.served),
            ...[point.refused, point.timeout, point.failed].map(String),
            percent(point.afterwards),
          ]),
          note: `Percentages are of the capacity. Clients give up after ${TIMEOUT_MS} ms, and make up to ${TRIES} attempts.`,
        },
      ],
      charts: [
        {
          title: 'Successes under overload',
          xLabel: 'offered load, as a multiple of the capacity',
          yLabel: '% of the capacity',
          series: [...new Set(points.map(({ name }) => name))].map((name) => ({
            name,
            points: points.flatMap((point) =>
              point.name === name ? [[point.offered, 100 * point.served] as const] : [],
            ),
          })),
        },
      ],
      targets: [
        atLeast(
          'successes under overload, as a share of the capacity',
          70,
          '%',
          least(({ served }) => served),
        ),
        atLeast(
          'rate five seconds after an overload',
          80,
          '%',
          least(({ afterwards }) => afterwards),
        ),
      ],
      results: points,
    };
  },
};

async function measureCurve(
  context: SuiteContext,
  name: string,
  clients: ImpatientClients,
): Promise<Point[]> {
  const points: Point[] = [];
  await clients.capacity(CALM_CLIENTS, CAPACITY_MS / 3);
  let capacity = await clients.capacity(CALM_CLIENTS, CAPACITY_MS);
  for (const offered of context.isQuick ? [10] : [3, 10]) {
    context.say(`${name}: ${offered} times the capacity of ${capacity.toFixed(1)} a second`);
    const counts = await clients.offer(offered * capacity, OVERLOAD_MS);
    await sleep(RECOVERY_MS);
    const after = await clients.capacity(CALM_CLIENTS, CAPACITY_MS);
    const served = (counts.ok * 1_000) / OVERLOAD_MS / capacity;
    points.push({ name, capacity, offered, served, afterwards: after / capacity, ...counts });
    capacity = after;
  }
  return points;
}
