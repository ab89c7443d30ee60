/** Measures a change stream: its cost to writers, its delay, and its speed in the past. It also times a search of the log. */
import { setTimeout as sleep } from 'node:timers/promises';
import { COALESCED_MS, Consumer, newest } from '../changes/consumer.ts';
import { measureLogSearch } from '../changes/log-search.ts';
import { measure, median } from '../contest.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { atRate } from '../load.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteContext } from '../suite.ts';
import { atLeast, atMost, type Target } from '../target.ts';
import type { SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const CLIENTS = 64;
const PACED_WRITERS = 16;
const COMMITS_PER_SECOND = 1_000;

export const changes: Suite = {
  name: 'changes',
  about: "a change stream's cost, delay and catch-up rate; a search of the log",
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite cannot choose the process layout of a cluster at --url',
      LIKE_UP,
    );
    const way = wsWay(target);
    const rates = await measureRates(context, target, way);
    const delay = await measureDelay(context, target, way);
    const targets: Target[] = [
      atLeast('commit rate with one consumer, relative to none', 0.85, '×', rates.kept),
      atMost('acknowledgement to event at 1,000 commits/s, p99', 50, 'ms', delay.percentileMs(0.99)),
      atLeast(
        'catch-up from page history, relative to the peak commit rate',
        2,
        '×',
        rates.catchUp / rates.peak,
      ),
    ];
    const rows = [
      ['commits/s without a consumer', rates.peak],
      ['commits/s read from page history', rates.catchUp],
      ['acknowledgement to event, p50 ms', delay.percentileMs(0.5)],
    ] as const;
    const note = `${CLIENTS} clients update one row each. The consumer parses every line, in the clients' process.`;
    context.found({
      tables: [
        {
          title: 'Change stream',
          head: ['', 'result'],
          rows: rows.map(([name, value]) => [name, value.toFixed(0)]),
          note,
        },
      ],
      targets,
      results: {
        rates,
        delayP50Ms: delay.percentileMs(0.5),
        delayP99Ms: delay.percentileMs(0.99),
      },
    });
    return measureLogSearch(context, target, own.commandPath);
  },
};

async function measureRates(context: SuiteContext, target: WsTarget, way: SqlWay) {
  const workload = updates('bench_changes', 10_000);
  await prepareWorkload(workload, way);
  const contender = workloadContender(workload, way);
  const write = async (): Promise<number> => (await measure(contender, CLIENTS, context.load)).perSecond;
  const start = await newest(target);
  const rounds: { alone: number; consumed: number }[] = [];
  for (let round = 0; round <= context.load.rounds; round += 1) {
    context.say(round === 0 ? 'Warming up…' : `Round ${round} of ${context.load.rounds}…`);
    const alone = await write();
    const consumer = await new Consumer(target, '').begun();
    const consumed = await write();
    consumer.close();
    if (round > 0) rounds.push({ alone, consumed });
  }
  context.say('Catching up…');
  await sleep(COALESCED_MS);
  const { lsn } = await newest(target);
  let commits = 0;
  const startedMs = performance.now();
  const reader = new Consumer(target, `from=${start.cursor}`, (event) => {
    if (event.kind === 'commit') commits += 1;
  });
  (await reader.until(() => reader.lsn >= lsn)).close();
  return {
    rounds,
    kept: median(rounds.map(({ alone, consumed }) => consumed / alone)),
    peak: Math.max(...rounds.map(({ alone }) => alone)),
    catchUp: (1_000 * commits) / (performance.now() - startedMs),
  };
}

/** Each commit writes a unique number, by which its event is matched with its acknowledgement. */
async function measureDelay(context: SuiteContext, target: WsTarget, way: SqlWay): Promise<Histogram> {
  context.say('Measuring the delay…');
  const clients = await Promise.all(Array.from({ length: PACED_WRITERS }, () => way.connect()));
  await clients[0]?.run('CREATE TABLE beat (id INTEGER PRIMARY KEY, n INTEGER)', []);
  const acknowledgedAtMs: number[] = [];
  const receivedAtMs = new Map<unknown, number>();
  const consumer = await new Consumer(target, 'table=beat', (event) => {
    if ('key' in event) receivedAtMs.set(event.after?.n, performance.now());
  }).begun();
  const warmUp = Math.round((COMMITS_PER_SECOND * context.load.warmUpMs) / 1_000);
  const total = warmUp + Math.round((COMMITS_PER_SECOND * Math.max(3_000, context.load.durationMs)) / 1_000);
  await atRate(clients, COMMITS_PER_SECOND, total, async (client, n) => {
    await client.run('REPLACE INTO beat VALUES (?, ?)', [clients.indexOf(client), n]);
    acknowledgedAtMs[n] = performance.now();
  });
  await Promise.all(clients.map((client) => client.close()));
  (await consumer.until(() => receivedAtMs.size >= total)).close();
  const delay = new Histogram();
  for (let n = warmUp; n < total; n += 1)
    delay.recordMs(Math.max(0, (receivedAtMs.get(n) ?? 0) - (acknowledgedAtMs[n] ?? 0)));
  return delay;
}
