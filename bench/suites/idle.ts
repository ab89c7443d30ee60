/**
 * What volumes cost that nobody uses: a thousand on one compute node, ten of them busy. All were in use once,
 * or a part of them with --quick; each was closed when it had been idle, and is opened again by who asks.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '../../src/base/limits.ts';
import { median } from '../contest.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { WsConnection, type WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { ownCluster } from '../own-cluster.ts';
import { processMemoryBytes } from '../process-io.ts';
import type { Suite } from '../suite.ts';
import { ratio } from '../target.ts';

const VOLUMES = 1_000;
const BUSY = 10;
/** Opened once by the way, so that there is something to give back. */
const USED_WHEN_QUICK = 50;
const REQUESTED_AGAIN = 100;
const REQUESTED_AGAIN_WHEN_QUICK = 30;
/** Between two of them: the usual guest of a volume that nobody uses comes alone. */
const ALONE_PAUSE_MS = 1_000;
/** At once. Opening one starts a thread, which takes a processor for a while. */
const OPENERS = 2;
const MAKERS = BUSY;
const IDLE_CLOSE_MS = 5_000;
const CLOSED_WITHIN_MS = 60_000;
const BUSY_PAUSE_MS = 20;
const SAMPLES = 20;
const SAMPLE_PAUSE_MS = 200;

export const idle: Suite = {
  name: 'idle',
  about:
    'a thousand volumes on one compute node, ten of them busy: memory, and the first answer of the others',
  run: async (context) => {
    const { own, target } = await ownCluster(context, 'memory is read of processes of this machine', {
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
        // Each parent notes its clones: ten of them take that in turns. One that rests would be closed.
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
    /** Of the compute node, while ten volumes are written to. */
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
    // Both times in a process that has just started: what making volumes leaves in V8's heap is no cost of
    // having them.
    await own.restartCompute();
    const fewBytes = await memoryBytes();

    const startMs = performance.now();
    await make(BUSY, VOLUMES);
    const madePerSecond = (1_000 * (VOLUMES - BUSY)) / (performance.now() - startMs);
    const used = context.isQuick ? BUSY + USED_WHEN_QUICK : VOLUMES;
    await own.restartCompute();
    context.say('each is used once…');
    await inParallel(OPENERS, BUSY, used, (i) => request(volume(i), 'UPDATE t SET n = n + 1'));
    const manyBytes = await memoryBytes();

    context.say('idle ones are asked…');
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
          note: `${used - BUSY} of the idle ones had been in use; ${madePerSecond.toFixed(0)} clones were made per second.`,
        },
        {
          title: 'An idle volume’s first answer',
          head: ['asked', 'volumes', 'p50 ms', 'p99 ms', 'longest ms'],
          rows: [responseRow('one each second', firstResponse), responseRow('one after another', inARow)],
        },
      ],
      targets: [
        { name: 'idle volume to first answer, p50', wanted: 150, is: 'at-most', unit: 'ms', found: p50 },
        { name: 'idle volume to first answer, p99', wanted: 150, is: 'at-most', unit: 'ms', found: p99 },
        {
          name: 'memory with a thousand volumes, to that with ten',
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

/** On a connection of its own. */
async function request(target: WsTarget, sql: string): Promise<void> {
  const connection = await WsConnection.open(target);
  try {
    await connection.execute(sql);
  } finally {
    connection.close();
  }
}

async function inParallel(
  atOnce: number,
  from: number,
  to: number,
  work: (i: number) => Promise<void>,
): Promise<void> {
  let next = from;
  await Promise.all(
    Array.from({ length: atOnce }, async () => {
      while (next < to) {
        const i = next;
        next += 1;
        await work(i);
      }
    }),
  );
}
