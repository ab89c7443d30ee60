/**
 * Samples the memory of every process under full load for half an hour, or for ten seconds with --quick,
 * which proves little. Resident memory fluctuates, because LevelDB maps its tables and unmaps them after
 * compaction. The suite therefore compares the medians of quarters of the run.
 */
import { MIB } from '../../src/base/limits.ts';
import { measure, median } from '../contest.ts';
import { processMemoryBytes } from '../process-io.ts';
import { ownCluster } from '../own-cluster.ts';
import type { Chart, Suite } from '../suite.ts';
import { ratio } from '../target.ts';
import { contenderOf } from '../ways/crew.ts';
import { openWays } from '../ways/open.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload } from '../workloads/workload.ts';

const CLIENTS = 64;
const QUICK_MS = 10_000;
const FULL_MS = 30 * 60_000;
const SAMPLES = 60;

interface Sample {
  readonly atSeconds: number;
  readonly compute: number;
  /** The memory of the largest storage node. */
  readonly storage: number;
}

export const memory: Suite = {
  name: 'memory',
  run: async (context) => {
    const { own } = await ownCluster(context, 'this suite reads the memory use of local processes');
    const [way] = await openWays(context, ['WebSocket']);
    const workload = updates('bench_memory', 10_000);
    await prepareWorkload(workload, way!);
    const durationMs = context.isQuick ? QUICK_MS : FULL_MS;
    const samples: Sample[] = [];
    const startedMs = performance.now();
    const bytesOf = (name: string): number => processMemoryBytes(own.pid(name)) ?? Number.NaN;
    const timer = setInterval(() => {
      const atSeconds = Math.round((performance.now() - startedMs) / 1_000);
      const compute = bytesOf('compute');
      const storage = Math.max(...own.nodes.map(({ nodeId }) => bytesOf(nodeId)));
      samples.push({ atSeconds, compute, storage });
      const metrics = `compute node ${inMib(compute)} MiB, largest storage node ${inMib(storage)} MiB`;
      context.say(`${atSeconds} of ${durationMs / 1_000} s: ${metrics}`);
    }, durationMs / SAMPLES);
    const contender = contenderOf(way!, (client, index) => workload.operation(client, index));
    try {
      await measure(contender, CLIENTS, { warmUpMs: 0, durationMs });
    } finally {
      clearInterval(timer);
    }
    const quarter = (nth: number, name: 'compute' | 'storage'): number =>
      median(samples.slice(((nth - 1) * SAMPLES) / 4, (nth * SAMPLES) / 4).map((sample) => sample[name]));
    const growth = (name: 'compute' | 'storage'): number | null =>
      context.isQuick ? null : ratio(quarter(4, name), quarter(2, name));
    return {
      tables: [
        {
          title: 'Resident memory, MiB',
          head: ['', 'second quarter of the run', 'last quarter'],
          rows: (['compute', 'storage'] as const).map((name) => [
            name === 'compute' ? 'compute node' : 'largest storage node',
            inMib(quarter(2, name)),
            inMib(quarter(4, name)),
          ]),
        },
      ],
      charts: [chartOf(samples)],
      targets: (['compute', 'storage'] as const).map((name) => ({
        name: `memory of the ${name === 'compute' ? 'compute node' : 'largest storage node'} in the last quarter of the run, relative to the second`,
        wanted: 1.1,
        is: 'at-most',
        unit: '×',
        found: growth(name),
      })),
      results: samples,
    };
  },
};

function inMib(bytes: number): string {
  return (bytes / MIB).toFixed(0);
}

function chartOf(samples: readonly Sample[]): Chart {
  const line = (name: string, pick: (sample: Sample) => number) => ({
    name,
    points: samples.map((sample) => [sample.atSeconds, pick(sample) / MIB] as const),
  });
  return {
    title: 'Resident memory',
    xLabel: 'seconds',
    yLabel: 'MiB',
    series: [line('compute node', ({ compute }) => compute), line('storage node', ({ storage }) => storage)],
  };
}
