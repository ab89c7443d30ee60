/**
 * Measures point selects by primary key on a cached table. It compares them with PostgreSQL, and with the
 * throughput of `@libsql/client` against a server that does no work.
 */
import { startChild } from '../children/child.ts';
import { type Contender, contest, findStanding, standingsCharts, standingsTable } from '../contest.ts';
import { openSqlPeers } from '../peers/open.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { ratio } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import { libsqlWay } from '../ways/libsql.ts';
import { openWays, WAYS } from '../ways/open.ts';
import { anyId } from '../workloads/rows.ts';
import { selects } from '../workloads/select.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const TABLE = 'bench_select';
const ROWS = 10_000;
const SELECT = `SELECT v FROM ${TABLE} WHERE id = ?`;
const EMPTY = '@libsql/client, empty server';

const workload = selects(TABLE, ROWS);

export const select: Suite = {
  name: 'select',
  about: 'point selects of cached rows',
  run: async (context) => {
    const names = context.isQuick ? (['in process', 'WebSocket', '@libsql/client'] as const) : WAYS;
    const ways = [...(await openWays(context, names)), ...(await openSqlPeers(context))];
    for (const way of ways) await prepareWorkload(workload, way);
    const empty = await emptyServer(context);
    const standings = await contest({
      contenders: [...ways.map((way) => workloadContender(workload, way)), empty],
      clients: context.load.clients ?? (context.isQuick ? [32] : [1, 8, 32, 64, 256]),
      load: context.load,
      say: context.say,
    });
    const at32 = (contender: string) => findStanding(standings, contender, 32)?.perSecond;
    const target = (name: string, wanted: number, of: string, to: string) =>
      ({ name, wanted, is: 'at-least', unit: '×', found: ratio(at32(of), at32(to)) }) as const;
    return {
      tables: [standingsTable('Point selects', 'selects', standings)],
      charts: standingsCharts('selects', standings),
      targets: [
        target('selects at 32 clients in process, relative to PostgreSQL', 1.5, 'in process', 'PostgreSQL'),
        target(
          'selects at 32 clients over WebSocket, relative to PostgreSQL',
          0.75,
          'WebSocket',
          'PostgreSQL',
        ),
        target(
          'selects at 32 clients with @libsql/client, relative to an empty server',
          0.7,
          '@libsql/client',
          EMPTY,
        ),
      ],
      results: standings,
    };
  },
};

async function emptyServer(context: SuiteContext): Promise<Contender> {
  const child = await startChild<{ port: number }>('floor/empty-server', []);
  context.closeLater(() => child.stop());
  const httpOrigin = `http://127.0.0.1:${child.ready.port}`;
  const way = await libsqlWay({ httpOrigin, volume: 'main', authToken: null });
  context.closeLater(() => way.close());
  return {
    ...contenderOf(way, (client) => async () => {
      await client.run(SELECT, [anyId(ROWS)]);
    }),
    name: EMPTY,
  };
}
