/**
 * Measures the cost of idle volumes, with a thousand on one compute node, ten of them busy. Every volume is
 * used once (only some with --quick), closes when idle, and is reopened by the next request.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { whileRepeating } from '../load.ts';
import { inParallel, request } from '../many-volumes.ts';
import type { SuiteContext, SuiteOutcome } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { timed } from '../timeline/setting.ts';
import { startTenantCluster } from './tenant-cluster.ts';

const VOLUMES = 1_000;
const BUSY = 10;
/** With --quick this many are opened once, so that they have memory to release. */
const USED_WHEN_QUICK = 50;
const REQUESTED_AGAIN = 100;
const REQUESTED_AGAIN_WHEN_QUICK = 30;
/** The pause between requests to idle volumes, because such a request usually arrives alone. */
const ALONE_PAUSE_MS = 1_000;
/** The number of concurrent opens. Each starts a thread, which occupies a CPU for a while. */
const OPENERS = 2;
const MAKERS = BUSY;
const IDLE_CLOSE_MS = 5_000;
const CLOSED_WITHIN_MS = 60_000;
const BUSY_PAUSE_MS = 20;
const SAMPLES = 20;
const SAMPLE_PAUSE_MS = 200;

export async function measureIdle(context: SuiteContext): Promise<SuiteOutcome> {
  const cluster = await startTenantCluster(context, { computeArgs: [`--idle-close-ms=${IDLE_CLOSE_MS}`] });
  const { own, target, admin } = cluster;
  await request(target, 'CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)');
  await request(target, 'INSERT INTO t VALUES (1, 0)');

  const volume = (i: number): WsTarget => ({ ...target, volume: `idle-${i}` });
  const make = (from: number, to: number): Promise<void> =>
    inParallel(MAKERS, from, to, async (i) => {
      // Each parent records its clones, so ten parents share that work. The query keeps the parent open.
      const parent = i < BUSY ? target : volume(i % BUSY);
      await request(parent, 'SELECT n FROM t');
      await admin.json('POST', '/-/clones', { source: parent.volume, name: volume(i).volume });
      if (i % 50 === 0) context.say(`${i} of ${VOLUMES} volumes…`);
    });
  const onlyBusyAreOpen = async (): Promise<void> => {
    const untilMs = performance.now() + CLOSED_WITHIN_MS;
    while (performance.now() < untilMs) {
      const { volumes } = await admin.status();
      if (volumes.filter(({ status }) => status != null).length <= BUSY) return;
      await sleep(SAMPLE_PAUSE_MS);
    }
  };
  /** Returns the compute node's memory while ten volumes are being written. */
  const memoryBytes = async (): Promise<number> => {
    await onlyBusyAreOpen();
    const clients = await Promise.all(Array.from({ length: BUSY }, (_, i) => WsConnection.open(volume(i))));
    const updates = clients.map((client) => async () => {
      await client.execute('UPDATE t SET n = n + 1');
      await sleep(BUSY_PAUSE_MS);
    });
    const samples: number[] = [];
    await whileRepeating(updates, async () => {
      while (samples.push(cluster.memoryBytes) < SAMPLES) await sleep(SAMPLE_PAUSE_MS);
    });
    for (const client of clients) client.close();
    return median(samples.slice(SAMPLES / 2));
  };

  await make(0, BUSY);
  // Both measurements use a new process, because the garbage from creating volumes is not a cost of having
  // them.
  await own.restartCompute();
  const fewBytes = await memoryBytes();

  const madePerSecond = (1_000 * (VOLUMES - BUSY)) / (await timed(() => make(BUSY, VOLUMES)));
  const used = context.isQuick ? BUSY + USED_WHEN_QUICK : VOLUMES;
  await own.restartCompute();
  context.say('Using each volume once…');
  await inParallel(OPENERS, BUSY, used, (i) => request(volume(i), 'UPDATE t SET n = n + 1'));
  const manyBytes = await memoryBytes();

  context.say('Querying idle volumes…');
  const requested = context.isQuick ? REQUESTED_AGAIN_WHEN_QUICK : REQUESTED_AGAIN;
  const firstResponses = async (from: number, pauseMs: number): Promise<Histogram> => {
    const responses = new Histogram();
    for (let i = from; i < from + requested / 2; i += 1) {
      await sleep(pauseMs);
      responses.recordMs(await timed(() => request(volume(i), 'SELECT n FROM t')));
    }
    return responses;
  };
  const firstResponse = await firstResponses(BUSY, ALONE_PAUSE_MS);
  const inARow = await firstResponses(BUSY + requested / 2, 0);
  const p50 = firstResponse.percentileMs(0.5);
  const p99 = firstResponse.percentileMs(0.99);
  return {
    tables: [
      {
        title: 'Memory of the compute node, ten volumes busy',
        head: ['volumes', 'MiB'],
        rows: [
          [String(BUSY), (fewBytes / MIB).toFixed(0)],
          [String(VOLUMES), (manyBytes / MIB).toFixed(0)],
        ],
        note: `${used - BUSY} of the idle volumes had been used. Clones were created at ${madePerSecond.toFixed(0)} per second.`,
      },
      {
        title: 'First response of an idle volume',
        head: ['requests', 'volumes', 'p50 ms', 'p99 ms', 'max ms'],
        rows: [responseRow('one per second', firstResponse), responseRow('back to back', inARow)],
      },
    ],
    targets: [
      atMost('first response of an idle volume, p50', 150, 'ms', p50),
      atMost('first response of an idle volume, p99', 150, 'ms', p99),
      atMost('memory with a thousand volumes, relative to ten', 1.3, '×', ratio(manyBytes, fewBytes)),
    ],
    results: {
      fewBytes,
      manyBytes,
      madePerSecond,
      firstAnswer: { p50, p99, inARow: inARow.percentileMs(0.5) },
    },
  };
}

function responseRow(how: string, responses: Histogram): readonly string[] {
  const ms = [responses.percentileMs(0.5), responses.percentileMs(0.99), responses.maxMs];
  return [how, String(responses.count), ...ms.map((value) => value.toFixed(0))];
}
