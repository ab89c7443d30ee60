/**
 * Measures commit latency while storage nodes are slow or unresponsive. Nodes are stopped with SIGSTOP, like
 * a hung machine, which is worse than a dead one. Each fault is measured from one second after it begins, and
 * compared with the healthy phases around it.
 */
import { contenderOf } from '../ways/crew.ts';
import { measure, median } from '../contest.ts';
import type { LoadResult } from '../load.ts';
import { metric } from '../report.ts';
import { ownCluster } from '../own-cluster.ts';
import type { OwnCluster, Suite } from '../suite.ts';
import { ratio } from '../target.ts';
import { openWays } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload } from '../workloads/workload.ts';

const CLIENTS = 32;
const SETTLE_MS = 1_000;
/** A resumed node must catch up on its backlog before the next fault begins. */
const RECOVER_MS = 2_000;
/** A slow node is stopped for half of the time. */
const SLOW_STOP_MS = 50;

interface Fault {
  readonly name: string;
  /** Starts the fault, and returns a function that ends it. */
  begin(own: OwnCluster): () => void;
  readonly isTarget: boolean;
}

const FAULTS: readonly Fault[] = [
  { name: 'one slow node', begin: (own) => slow(own, 'az1-a'), isTarget: false },
  { name: 'one node stopped', begin: (own) => stop(own, ['az1-a']), isTarget: false },
  { name: 'an AZ stopped', begin: (own) => stop(own, ['az1-a', 'az1-b']), isTarget: true },
  { name: 'two nodes stopped', begin: (own) => stop(own, ['az1-a', 'az2-a']), isTarget: true },
];

export const faults: Suite = {
  name: 'faults',
  run: async (context) => {
    const { own } = await ownCluster(
      context,
      'this suite cannot stop the storage nodes of a cluster at --url',
    );
    const [way] = await openWays(context, ['WebSocket']);
    const workload = updates('bench_faults', 10_000);
    await prepareWorkload(workload, way!);
    const contender = contenderOf(way!, (client, index) => workload.operation(client, index));
    const phase = (settleMs: number): Promise<LoadResult> =>
      measure(contender, CLIENTS, { warmUpMs: settleMs, durationMs: context.load.durationMs * 2 });
    const healthy: LoadResult[] = [];
    const found: { readonly fault: Fault; readonly result: LoadResult }[] = [];
    for (const fault of FAULTS.filter(({ isTarget }) => isTarget || !context.isQuick)) {
      context.say('healthy…');
      healthy.push(await phase(SETTLE_MS));
      context.say(`${fault.name}…`);
      const end = fault.begin(own);
      try {
        found.push({ fault, result: await phase(SETTLE_MS) });
      } finally {
        end();
      }
      await new Promise((resolve) => setTimeout(resolve, RECOVER_MS));
    }
    const usual = median(healthy.map(({ p99Ms }) => p99Ms));
    const row = (name: string, { perSecond, p50Ms, p99Ms, maxMs }: LoadResult, to: string) => [
      name,
      metric(perSecond),
      p50Ms.toFixed(2),
      p99Ms.toFixed(2),
      maxMs.toFixed(2),
      to,
    ];
    return {
      tables: [
        {
          title: `Updates by ${CLIENTS} clients`,
          head: ['', 'commits/s', 'p50 ms', 'p99 ms', 'max ms', 'p99 vs healthy'],
          rows: [
            ...healthy.map((result) => row('healthy', result, '')),
            ...found.map(({ fault, result }) => row(fault.name, result, `${metric(result.p99Ms / usual)} ×`)),
          ],
        },
      ],
      targets: found
        .filter(({ fault }) => fault.isTarget)
        .map(({ fault, result }) => ({
          name: `p99 with ${fault.name}, relative to healthy`,
          wanted: 1.3,
          is: 'at-most',
          unit: '×',
          found: ratio(result.p99Ms, usual),
        })),
      results: { healthy, found: found.map(({ fault, result }) => ({ fault: fault.name, result })) },
    };
  },
};

function stop(own: OwnCluster, names: readonly string[]): () => void {
  const pids = names.map((name) => own.pid(name));
  for (const pid of pids) process.kill(pid, 'SIGSTOP');
  return () => {
    for (const pid of pids) process.kill(pid, 'SIGCONT');
  };
}

function slow(own: OwnCluster, name: string): () => void {
  const pid = own.pid(name);
  let isStopped = false;
  const timer = setInterval(() => {
    isStopped = !isStopped;
    process.kill(pid, isStopped ? 'SIGSTOP' : 'SIGCONT');
  }, SLOW_STOP_MS);
  return () => {
    clearInterval(timer);
    process.kill(pid, 'SIGCONT');
  };
}
