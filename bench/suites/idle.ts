/**
 * Measures the cost of idle volumes, with a thousand on one compute node, ten of them busy. Every volume is
 * used once (only some with --quick), closes when idle, and is reopened by the next request.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { inParallel, request } from '../many-volumes.ts';
import { ownCluster } from '../own-cluster.ts';
import { processMemoryBytes } from '../process-io.ts';
import type { Suite } from '../suite.ts';
import { ratio } from '../target.ts';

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

export const idle: Suite = {
  name: 'idle',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'this suite reads the memory use of local processes', {
      isApart: true,
      computeArgs: [`--idle-close-ms=${IDLE_CLOSE_MS}`],
    });
    const admin = new AdminDriver(target);
    context.closeLater(() => admin.close());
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
      let isOver = false;
      const working = inParallel(BUSY, 0, BUSY, async (i) => {
        const client = await WsConnection.open(volume(i));
        while (!isOver) {
          await client.execute('UPDATE t SET n = n + 1');
          await sleep(BUSY_PAUSE_MS);
        }
        client.close();
      });
      working.catch(() => undefined);
      const samples: number[] = [];
      for (let i = 0; i < SAMPLES; i += 1) {
        await sleep(SAMPLE_PAUSE_MS);
        samples.push(processMemoryBytes(own.pid('compute')) ?? Number.NaN);
      }
      isOver = true;
      await working;
      return median(samples.slice(SAMPLES / 2));
    };

    await make(0, BUSY);
    // Both measurements use a new process, because the garbage from creating volumes is not a cost of having
    // them.
    await own.restartCompute();
    const fewBytes = await memoryBytes();

    const startMs = performance.now();
    await make(BUSY, VOLUMES);
    const madePerSecond = (1_000 * (VOLUMES - BUSY)) / (performance.now() - startMs);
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
        const sentAtMs = performance.now();
        await request(volume(i), 'SELECT n FROM t');
        responses.recordMs(performance.now() - sentAtMs);
      }
      return responses;
    };
    const firstResponse = await firstResponses(BUSY, ALONE_PAUSE_MS);
    const inARow = await firstResponses(BUSY + requested / 2, 0);
    const p50 = firstResponse.percentileMs(0.5);
    const p99 = firstResponse.percentileMs(0.99);
    const growth = ratio(manyBytes, fewBytes);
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
        { name: 'first response of an idle volume, p50', wanted: 150, is: 'at-most', unit: 'ms', found: p50 },
        { name: 'first response of an idle volume, p99', wanted: 150, is: 'at-most', unit: 'ms', found: p99 },
        {
          name: 'memory with a thousand volumes, relative to ten',
          wanted: 1.3,
          is: 'at-most',
          unit: '×',
          found: growth,
        },
      ],
      results: {
        fewBytes,
        manyBytes,
        madePerSecond,
        firstAnswer: { p50, p99, inARow: inARow.percentileMs(0.5) },
      },
    };
  },
};

function responseRow(how: string, responses: Histogram): readonly string[] {
  const ms = [responses.percentileMs(0.5), responses.percentileMs(0.99), responses.maxMs];
  return [how, String(responses.count), ...ms.map((value) => value.toFixed(0))];
}
