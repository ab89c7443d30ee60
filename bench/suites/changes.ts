/** Measures a change stream: its cost to writers, its delay, its speed in the past, its memory and its accuracy. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { MIB } from '../../src/base/limits.ts';
import { COALESCED_MS, Consumer, newest, requestChanges } from '../changes/consumer.ts';
import { measureLogSearch } from '../changes/log-search.ts';
import { measureMirror } from '../changes/mirror.ts';
import { measure, median } from '../contest.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { atRate } from '../load.ts';
import { ownCluster } from '../own-cluster.ts';
import { processHeapBytes, untilAtRest } from '../process-io.ts';
import type { OwnCluster, Suite, SuiteContext } from '../suite.ts';
import type { Target } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import type { SqlWay } from '../ways/way.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload } from '../workloads/workload.ts';

const CLIENTS = 64;
const PACED_WRITERS = 16;
const COMMITS_PER_SECOND = 1_000;
/** Every stalled consumer has its own thread, so several give a steadier figure for one. */
const STALLED_CONSUMERS = 4;

export const changes: Suite = {
  name: 'changes',
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite cannot kill the compute node of a cluster at --url',
      {
        isApart: true,
        storageProcesses: DEFAULT_STORAGE_PROCESSES,
      },
    );
    const way = await wsWay(target);
    const rates = await measureRates(context, target, way);
    const delay = await measureDelay(context, target, way);
    const largeRows = context.isQuick ? 100_000 : 1_000_000;
    const memory = await measureMemory(context, own, target, way, largeRows);
    const targets: Target[] = [
      {
        name: 'commit rate with one consumer, relative to none',
        wanted: 0.85,
        is: 'at-least',
        unit: '×',
        found: rates.kept,
      },
      {
        name: 'acknowledgement to event at 1,000 commits/s, p99',
        wanted: 50,
        is: 'at-most',
        unit: 'ms',
        found: delay.percentileMs(0.99),
      },
      {
        name: 'catch-up from page history, relative to the peak commit rate',
        wanted: 2,
        is: 'at-least',
        unit: '×',
        found: rates.catchUp / rates.peak,
      },
      {
        name: 'memory for a stalled consumer',
        wanted: 64,
        is: 'at-most',
        unit: 'MiB',
        found: memory.stalledMib,
      },
      {
        name: `memory for a commit of ${largeRows.toLocaleString('en')} rows`,
        wanted: 256,
        is: 'at-most',
        unit: 'MiB',
        found: memory.largeMib,
      },
    ];
    const rows = [
      ['commits/s without a consumer', rates.peak],
      ['commits/s read from page history', rates.catchUp],
      ['rows/s of one large commit', memory.rowsPerSecond],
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
        memory,
        delayP50Ms: delay.percentileMs(0.5),
        delayP99Ms: delay.percentileMs(0.99),
      },
    });
    context.found(await measureLogSearch(context, target));
    return measureMirror(context, own, target);
  },
};

async function measureRates(context: SuiteContext, target: WsTarget, way: SqlWay) {
  const workload = updates('bench_changes', 10_000);
  await prepareWorkload(workload, way);
  const contender = contenderOf(way, (client, index) => workload.operation(client, index));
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
    if (event?.kind === 'commit') commits += 1;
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
    if (event !== null && 'key' in event) receivedAtMs.set(event.after?.n, performance.now());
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

/** Measures the growth of a restarted compute node, which has neither a spare decoder nor freed memory to reuse. */
async function measureMemory(
  context: SuiteContext,
  own: OwnCluster,
  target: WsTarget,
  way: SqlWay,
  rows: number,
) {
  context.say('Measuring memory…');
  const client = await way.connect();
  await client.run('CREATE TABLE large (id INTEGER PRIMARY KEY, v TEXT)', []);
  const before = await newest(target);
  const series = `WITH RECURSIVE s(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s LIMIT ${rows})`;
  await client.run(`${series} INSERT INTO large SELECT n, printf('%0100d', n) FROM s`, []);
  await client.close();
  const growthOf = async (work: () => Promise<void>): Promise<number | null> => {
    await own.restartCompute();
    const opener = await way.connect();
    await opener.query('SELECT 1 FROM large LIMIT 1', []);
    await opener.close();
    const pid = own.pid('compute');
    await untilAtRest([pid]);
    const startBytes = processHeapBytes(pid);
    let peakBytes = 0;
    const sampling = setInterval(() => {
      peakBytes = Math.max(peakBytes, processHeapBytes(pid) ?? 0);
    }, 20);
    await work().finally(() => clearInterval(sampling));
    return startBytes === null ? null : (peakBytes - startBytes) / MIB;
  };
  let rowsPerSecond = 0;
  const largeMib = await growthOf(async () => {
    const startedMs = performance.now();
    const consumer = new Consumer(target, `from=${before.cursor}`);
    (await consumer.until(() => consumer.lsn > before.lsn)).close();
    rowsPerSecond = (1_000 * rows) / (performance.now() - startedMs);
  });
  const allStalledMib = await growthOf(async () => {
    const unread = await Promise.all(
      Array.from({ length: STALLED_CONSUMERS }, () => requestChanges(target, 'snapshot=true')),
    );
    await untilAtRest([own.pid('compute')]);
    for (const response of unread) response.destroy();
  });
  return {
    largeMib,
    rowsPerSecond,
    stalledMib: allStalledMib === null ? null : allStalledMib / STALLED_CONSUMERS,
  };
}
