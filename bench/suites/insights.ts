/**
 * Measures the cost of statement metrics, by switching insights on and off in one compute node. It compares
 * that node's CPU time, because the clients and storage nodes share the machine.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { startChild } from '../children/child.ts';
import type { MeasuredCompute } from '../children/measured-compute.ts';
import { median } from '../contest.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { ownStorageNodes } from '../own-cluster.ts';
import type { Suite } from '../suite.ts';

const CLIENTS = 16;
const ROWS = 10_000;
/** Phases are short and numerous, because a machine's speed varies from second to second. */
const TURN_MS = 250;
const PAIRS = 80;
const PAIRS_WHEN_QUICK = 40;
const WARM_UP_TURNS = 30;

const SELECT = 'SELECT v FROM bench_insights WHERE id = ?';
const UPDATE = 'UPDATE bench_insights SET v = v + 1 WHERE id = ?';

export const insights: Suite = {
  name: 'insights',
  run: async (context) => {
    const own = await ownStorageNodes(context, 'this suite cannot switch insights off in a cluster at --url');
    const list = own.nodes.map(({ nodeId, az, address }) => `${nodeId}=${az}@${address}`).join(',');
    const child = await startChild<MeasuredCompute>('children/measured-compute', [list]);
    context.closeLater(() => child.stop());
    const target: WsTarget = { httpOrigin: child.ready.url, volume: 'main', authToken: null };
    const clients = await Promise.all(Array.from({ length: CLIENTS }, () => WsConnection.open(target)));
    context.closeLater(() => {
      for (const client of clients) client.close();
    });
    const [first] = clients as [WsConnection, ...WsConnection[]];
    await first.execute('CREATE TABLE IF NOT EXISTS bench_insights (id INTEGER PRIMARY KEY, v INTEGER)');
    await first.execute(
      `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ${ROWS})
       INSERT OR REPLACE INTO bench_insights SELECT i, 0 FROM n`,
    );

    /** Runs one phase, and returns the microseconds of CPU time per statement. */
    const turn = async (sql: string, measures: boolean): Promise<number> => {
      child.tell({ measures });
      await sleep(20);
      const before = await cpuMicros(target);
      const untilMs = performance.now() + TURN_MS;
      let count = 0;
      await Promise.all(
        clients.map(async (client) => {
          while (performance.now() < untilMs) {
            const value = `{"type":"integer","value":"${1 + Math.floor(Math.random() * ROWS)}"}`;
            await client.request(
              `{"type":"execute","stream_id":1,"stmt":{"sql":"${sql}","args":[${value}],"want_rows":true}}`,
            );
            count += 1;
          }
        }),
      );
      return ((await cpuMicros(target)) - before) / count;
    };

    const found: { name: string; without: number; with: number; share: number }[] = [];
    for (const [name, sql] of [
      ['point selects', SELECT],
      ['one-row updates', UPDATE],
    ] as const) {
      context.say(`${name}…`);
      for (let i = 0; i < WARM_UP_TURNS; i += 1) await turn(sql, i % 2 === 0);
      const pairs: (readonly [without: number, measured: number])[] = [];
      for (let i = 0; i < (context.isQuick ? PAIRS_WHEN_QUICK : PAIRS); i += 1) {
        // The order within a pair alternates too.
        const isFirst = i % 2 === 0;
        const [a, b] = [await turn(sql, isFirst), await turn(sql, !isFirst)];
        pairs.push(isFirst ? [b, a] : [a, b]);
      }
      found.push({
        name,
        without: median(pairs.map(([without]) => without)),
        with: median(pairs.map(([, measured]) => measured)),
        share: median(pairs.map(([without, measured]) => without / measured)),
      });
    }
    return {
      tables: [
        {
          title: 'Compute node CPU time per statement',
          head: ['', 'without insights, µs', 'with, µs', 'throughput kept'],
          rows: found.map((one) => [
            one.name,
            one.without.toFixed(1),
            one.with.toFixed(1),
            `${(100 * one.share).toFixed(1)} %`,
          ]),
          note: `Phases of ${TURN_MS} ms in one process, with ${CLIENTS} clients. Values are medians of pairs.`,
        },
      ],
      targets: found.map((one) => ({
        name: `throughput with insights, relative to without: ${one.name}`,
        wanted: 0.98,
        is: 'at-least' as const,
        unit: '×',
        found: one.share,
      })),
      results: found,
    };
  },
};

/** Reads the CPU time from the node's metrics, because /proc counts only hundredths of a second. */
async function cpuMicros({ httpOrigin }: WsTarget): Promise<number> {
  const text = await (await fetch(`${httpOrigin}/metrics`)).text();
  const seconds = /^tidemark_cpu_seconds_total (\S+)$/m.exec(text)?.[1];
  return 1_000_000 * Number(seconds);
}
