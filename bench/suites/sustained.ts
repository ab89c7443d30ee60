/**
 * Runs write-only transactions for three minutes, on more pages than a storage node caches. The chains of deltas grow
 * long only after half a minute, so shorter phases do not show what it costs to rebuild those pages.
 */
import { DEFAULT_STORAGE_PROCESSES } from '../../client/local-cluster/storage-processes.ts';
import { runLoad } from '../load.ts';
import { notOurs } from '../own-cluster.ts';
import { cpuTimeMs } from '../process-io.ts';
import { metric } from '../report.ts';
import type { BenchCluster, Suite, SuiteContext } from '../suite.ts';
import { atLeast, ratio } from '../target.ts';
import { wsWay } from '../ways/ws.ts';
import { sysbench } from '../workloads/sysbench.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

const WRITERS = 32;
const PHASE_MS = 30_000;
const PHASES = 6;
const MEASURED = sysbench('write-only', 'batch', 100_000);
/** The processes warm up on a small table. Otherwise V8's compiler would slow the first phase, and flatter the last. */
const WARM_UP = { workload: sysbench('write-only', 'batch', 5_000), durationMs: 15_000 };

interface Phase {
  readonly perSecond: number;
  /** The CPU time per transaction. That of the storage nodes is their sum. */
  readonly computeUs: number;
  readonly storageUs: number;
}

export const sustained: Suite = {
  name: 'sustained',
  run: async (context) => {
    const options = { storageProcesses: DEFAULT_STORAGE_PROCESSES };
    const phases = await context.withCluster(options, (cluster) => measure(context, cluster));
    const rates = phases.map(({ perSecond }) => perSecond);
    return {
      tables: [
        {
          title: `Write-only transactions as one batch, from ${WRITERS} WebSocket clients`,
          head: ['until', 'per second', 'compute node, µs each', 'storage nodes, µs each'],
          rows: phases.map(({ perSecond, computeUs, storageUs }, i) => [
            `${((i + 1) * PHASE_MS) / 1_000} s`,
            ...[perSecond, computeUs, storageUs].map(metric),
          ]),
        },
      ],
      targets: [
        atLeast(
          'write-only transactions, the third minute relative to the first half minute',
          0.85,
          '×',
          ratio(rates.slice(-2).reduce((sum, rate) => sum + rate) / 2, rates[0]),
        ),
      ],
      results: { phases },
    };
  },
};

async function measure(context: SuiteContext, { own, target }: BenchCluster): Promise<Phase[]> {
  if (own === null || target === null) throw notOurs('this suite reads the counters of local processes');
  const way = wsWay(target);
  context.say('Warming up…');
  await prepareWorkload(WARM_UP.workload, way);
  const warming = await workloadContender(WARM_UP.workload, way).crew(WRITERS);
  await runLoad({ operations: warming.operations, warmUpMs: 0, durationMs: WARM_UP.durationMs });
  await warming.close();
  context.say('Loading data…');
  await prepareWorkload(MEASURED, way);
  const crew = await workloadContender(MEASURED, way).crew(WRITERS);
  const cpuUs = (): number[] =>
    [own.computePids, own.storagePids].map((pids) => 1_000 * (cpuTimeMs(pids) ?? Number.NaN));
  const phases: Phase[] = [];
  while (phases.length < PHASES) {
    const before = cpuUs();
    const { perSecond, allOperations } = await runLoad({
      operations: crew.operations,
      warmUpMs: 0,
      durationMs: PHASE_MS,
    });
    const [computeUs = 0, storageUs = 0] = cpuUs().map(
      (us, i) => (us - (before[i] as number)) / allOperations,
    );
    phases.push({ perSecond, computeUs, storageUs });
    context.say(`Phase ${phases.length} of ${PHASES}: ${metric(perSecond)} a second.`);
  }
  await crew.close();
  return phases;
}
