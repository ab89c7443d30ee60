/** Measures the first statement on sleeping volumes, one at a time. */
import { Histogram } from '../histogram.ts';
import type { SuiteOutcome } from '../suite.ts';
import { atMost } from '../target.ts';
import { storageCalls } from './costs.ts';
import { STATEMENTS } from './template.ts';
import { type TenantCluster, tenantName } from './tenant-cluster.ts';

const WAKES = 1_000;

export async function measureWakes(cluster: TenantCluster): Promise<SuiteOutcome> {
  cluster.say('Waking sleeping volumes…');
  await cluster.untilAtMost('tidemark_awake_volumes', 0);
  const count = Math.min(WAKES, cluster.size);
  const calls = async (): Promise<number> =>
    (await storageCalls(cluster.own)).reduce((sum, one) => sum + one);
  const times = new Histogram();
  const callsBefore = await calls();
  const usedMs = await cluster.cpuMsOf(async () => {
    for (let tenant = 0; tenant < count; tenant += 1) {
      const startMs = performance.now();
      await cluster.client(tenantName(tenant)).run(STATEMENTS.select(''), [0]);
      times.recordMs(performance.now() - startMs);
    }
  });
  const wake = {
    cpuMs: usedMs / count,
    p50Ms: times.percentileMs(0.5),
    p99Ms: times.percentileMs(0.99),
    calls: ((await calls()) - callsBefore) / count,
  };
  return {
    tables: [
      {
        title: 'The first select on a sleeping volume',
        head: ['CPU ms', 'p50 ms', 'p99 ms', 'calls to storage nodes'],
        rows: [Object.values(wake).map((value) => value.toFixed(1))],
        note: 'The CPU time and the calls include those of an idle cluster.',
      },
    ],
    targets: [
      atMost('CPU time of a wake', 5, 'ms', wake.cpuMs),
      atMost('p99 of a wake', 30, 'ms', wake.p99Ms),
    ],
    results: { wake },
  };
}
