/** Measures one-row updates over 1 to 5,000 WebSockets, both on different rows and on a single hot row. */
import { contest, findStanding, type Standing, standingsCharts, standingsTable } from '../contest.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { ratio } from '../target.ts';
import { openWays } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, type Workload, workloadContender } from '../workloads/workload.ts';

const MOST = 5_000;
const MANY = 500;
const ROWS = 10_000;
/** With this many connections, each needs time to complete an operation before counting begins. */
const LEAST_WARM_UP_MS = 2_000;
const LEAST_DURATION_MS = 4_000;

export const connections: Suite = {
  name: 'connections',
  run: async (context) => {
    const clients = context.isQuick ? [64, MANY, MOST] : [1, 8, 64, MANY, MOST];
    const standings = await overClients(context, updates('bench_connections', ROWS), clients);
    const best = Math.max(...standings.map(({ median }) => median.perSecond));
    return {
      tables: [standingsTable('Updates of different rows', 'commits', standings)],
      charts: standingsCharts('commits', standings).slice(0, 2),
      targets: [
        {
          name: `commits with ${MOST} connections, relative to the best connection count`,
          wanted: 0.9,
          is: 'at-least',
          unit: '×',
          found: ratio(findStanding(standings, 'WebSocket', MOST)?.perSecond, best),
        },
      ],
      results: standings,
    };
  },
};

export const hotrow: Suite = {
  name: 'hotrow',
  run: async (context) => {
    const standings = await overClients(
      context,
      updates('bench_hot', 1, () => 1),
      context.isQuick ? [MANY, MOST] : [1, 32, MANY, MOST],
    );
    return {
      tables: [standingsTable('Updates of one row', 'commits', standings)],
      charts: standingsCharts('commits', standings).slice(0, 2),
      targets: [
        {
          name: `commits on one row with ${MOST} clients, relative to ${MANY}`,
          wanted: 0.9,
          is: 'at-least',
          unit: '×',
          found: ratio(
            findStanding(standings, 'WebSocket', MOST)?.perSecond,
            findStanding(standings, 'WebSocket', MANY)?.perSecond,
          ),
        },
      ],
      results: standings,
    };
  },
};

async function overClients(
  context: SuiteContext,
  workload: Workload,
  clients: readonly number[],
): Promise<Standing[]> {
  const [way] = await openWays(context, ['WebSocket']);
  await prepareWorkload(workload, way!);
  return contest({
    contenders: [workloadContender(workload, way!)],
    clients: context.load.clients ?? clients,
    load: {
      ...context.load,
      warmUpMs: Math.max(context.load.warmUpMs, LEAST_WARM_UP_MS),
      durationMs: Math.max(context.load.durationMs, LEAST_DURATION_MS),
    },
    say: context.say,
  });
}
