/** Measures how long a client of another compute node cannot write when the primary is killed, freezes or steps down. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { OwnTopology } from '../../compute-node/monitoring/topology.ts';
import { AdminDriver } from '../drivers/admin.ts';
import { importTable } from '../imported-table.ts';
import { LIKE_UP, ownCluster } from '../own-cluster.ts';
import { Pauses } from '../pauses.ts';
import type { Suite } from '../suite.ts';
import { atMost } from '../target.ts';

const [PLANNED, KILLED, FROZEN] = ['planned failover', 'primary killed', 'primary frozen'];
const EVENTS = [
  { step: PLANNED, signal: null, quick: 8, full: 30 },
  { step: KILLED, signal: 'SIGKILL', quick: 5, full: 100 },
  { step: FROZEN, signal: 'SIGSTOP', quick: 2, full: 10 },
] as const;
const POLL_MS = 100;

export const failover: Suite = {
  name: 'failover',
  about: 'the write pause during a failover, for clients of other compute nodes',
  run: async (context) => {
    const why = 'this suite cannot kill the compute nodes of a cluster at --url';
    const { own, target, admin } = await ownCluster(context, why, { ...LIKE_UP, computeNodes: 2 });
    const targets = own.computeUrls.map((httpOrigin) => ({ ...target, httpOrigin }));
    await importTable(context, target, 1);
    const pauses = new Pauses();
    let plannedFailures = 0;
    for (const { step, signal, quick, full } of EVENTS) {
      for (let left = context.isQuick ? quick : full; left > 0; left -= 1) {
        context.say(`${step}: ${left} left…`);
        // A restarted node may have taken its volume back.
        const { volumes } = await admin.json<OwnTopology>('GET', '/-/topology?own=true');
        const at = volumes.some(({ role }) => role === 'holder') ? 0 : 1;
        const [primary, pid] = [targets[at]!, own.pid(at === 0 ? 'compute' : 'compute-2')];
        await pauses.during(step, [targets[1 - at]!], () =>
          signal === null
            ? new AdminDriver(primary).json('POST', '/-/volumes/main/failover', {})
            : process.kill(pid, signal),
        );
        if (signal === 'SIGSTOP') process.kill(pid, 'SIGCONT');
        own.reviveCompute();
        while (!(await fetch(`${primary.httpOrigin}/readyz`).catch(() => null))?.ok) await sleep(POLL_MS);
      }
      if (step === PLANNED) plannedFailures = pauses.failures;
    }
    return pauses.outcome('The longest wait for a write, at another compute node', [
      atMost('write pause after the primary is killed, p50', 800, 'ms', pauses.medianMs(KILLED)),
      atMost('write pause after the primary is killed, p99', 2_000, 'ms', pauses.p99Ms(KILLED)),
      atMost('write pause after the primary freezes, p99', 4_000, 'ms', pauses.p99Ms(FROZEN)),
      atMost('planned failover: pause', 150, 'ms', pauses.medianMs(PLANNED)),
      atMost('planned failover: failed requests', 0, '', plannedFailures),
    ]);
  },
};
