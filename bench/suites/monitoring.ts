/** Times the routes that operators and the console poll, under full load and with three storage nodes stopped. */
import { setTimeout as sleep } from 'node:timers/promises';
import { measure } from '../contest.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Suite, SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { Timings } from '../timings.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const CLIENTS = 64;
const UPDATES = updates('bench_monitoring', 10_000);
const STOPPED = ['az1-a', 'az2-a', 'az3-a'];
const ROUTES = ['/-/status', '/-/pulse?volume=main', '/-/insights', '/metrics'];
/** The first requests after a failure wait until it is detected, so they are not measured. */
const SETTLE_MS = 3_000;
const PAUSE_MS = 50;
const MOST_MS = 100;

export const monitoring: Suite = {
  name: 'monitoring',
  about:
    'response time of status, live status, insights and metrics under load, and with three nodes stopped',
  run: async (context) => {
    const { own, target } = await ownCluster(
      context,
      'this suite cannot stop the storage nodes of a cluster at --url',
    );
    const durationMs = context.load.rounds * context.load.durationMs;
    const poll = async (title: string, forMs: number): Promise<SuiteOutcome> => {
      const timings = new Timings();
      for (const untilMs = performance.now() + forMs; performance.now() < untilMs; await sleep(PAUSE_MS)) {
        for (const route of ROUTES)
          await timings.time(route, async () => (await fetch(target.httpOrigin + route)).text());
      }
      const targets = ROUTES.map((route) =>
        atMost(`${route} ${title}`, MOST_MS, 'ms', timings.medianMs(route)),
      );
      return timings.outcome(`Responses ${title}`, targets);
    };
    context.say('Measuring under full load…');
    await prepareWorkload(UPDATES, wsWay(target));
    const [loaded] = await Promise.all([
      poll(`while ${CLIENTS} clients write`, durationMs),
      measure(workloadContender(UPDATES, wsWay(target)), CLIENTS, { warmUpMs: 0, durationMs }),
    ]);
    context.found(loaded);
    context.say('Measuring with three storage nodes stopped…');
    for (const pid of STOPPED.map((name) => own.pid(name))) {
      process.kill(pid, 'SIGSTOP');
      context.closeLater(() => void process.kill(pid, 'SIGCONT'));
    }
    await poll('while the failure is detected', SETTLE_MS);
    return poll('with three storage nodes stopped', durationMs);
  },
};
