/**
 * Measures the response time of a compute node's status, live status and metrics, under full load and with
 * three storage nodes stopped.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { measure } from '../contest.ts';
import type { WsTarget } from '../drivers/ws.ts';
import { Histogram } from '../histogram.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Suite } from '../suite.ts';
import { contenderOf } from '../ways/crew.ts';
import { openWays } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload } from '../workloads/workload.ts';

const CLIENTS = 64;
const STOPPED = ['az1-a', 'az2-a', 'az3-a'];
const PAGES = ['/-/status', '/-/pulse?volume=main', '/metrics'];
/** The first requests after a failure wait until it is detected, so they are not measured. */
const SETTLE_MS = 3_000;
const PAUSE_MS = 50;
const WANTED_MS = 100;

export const watching: Suite = {
  name: 'watching',
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite cannot stop the storage nodes of a cluster at --url',
      {
        isApart: true,
      },
    );
    const [way] = await openWays(context, ['WebSocket']);
    const workload = updates('bench_watching', 10_000);
    await prepareWorkload(workload, way!);
    const contender = contenderOf(way!, (client, index) => workload.operation(client, index));
    const durationMs = Math.max(5_000, 2 * context.load.durationMs);

    context.say('Measuring under full load…');
    const load = measure(contender, CLIENTS, { warmUpMs: 1_000, durationMs });
    const loaded = await look(target, durationMs);
    await load;
    context.say('Measuring with three storage nodes stopped…');
    const pids = STOPPED.map((name) => own.pid(name));
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    let without: readonly Histogram[];
    try {
      await look(target, SETTLE_MS);
      without = await look(target, durationMs);
    } finally {
      for (const pid of pids) process.kill(pid, 'SIGCONT');
    }
    const found = PAGES.flatMap((page, i) => [
      { name: `${page} under full load`, answers: loaded[i]! },
      { name: `${page} with three storage nodes stopped`, answers: without[i]! },
    ]);
    return {
      tables: [
        {
          title: 'Response time of the monitoring routes',
          head: ['', 'p50 ms', 'p99 ms', 'max ms'],
          rows: found.map(({ name, answers }) => [
            name,
            ...[answers.percentileMs(0.5), answers.percentileMs(0.99), answers.maxMs].map((ms) =>
              ms.toFixed(1),
            ),
          ]),
          note: `${CLIENTS} clients write one row each; clients and all processes share the machine.`,
        },
      ],
      targets: found.map(({ name, answers }) => ({
        name: `${name}, p99`,
        wanted: WANTED_MS,
        is: 'at-most' as const,
        unit: 'ms',
        found: answers.percentileMs(0.99),
      })),
      results: found.map(({ name, answers }) => ({ name, p99Ms: answers.percentileMs(0.99) })),
    };
  },
};

/** Returns one histogram per route, in the order of PAGES. */
async function look({ httpOrigin }: WsTarget, durationMs: number): Promise<readonly Histogram[]> {
  const responses = PAGES.map(() => new Histogram());
  const untilMs = performance.now() + durationMs;
  while (performance.now() < untilMs) {
    for (const [i, page] of PAGES.entries()) {
      const requestedMs = performance.now();
      await (await fetch(httpOrigin + page)).text();
      responses[i]!.recordMs(performance.now() - requestedMs);
      await sleep(PAUSE_MS);
    }
  }
  return responses;
}
