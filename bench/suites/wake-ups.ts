/**
 * Counts how often the servers wake, and why. A wake-up runs with cold CPU caches, so its cost is spread over all functions
 * of a profile. Each turn runs its load twice: first for the times, and then for the counts, which slow the servers down.
 * This release and the one at --beside take turns.
 */
import { mkdtempSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Contender, median, warmUp } from '../contest.ts';
import { type LoadResult, runLoad } from '../load.ts';
import { ownCluster } from '../own-cluster.ts';
import { startCpuWatch } from '../process-io.ts';
import { metric } from '../report.ts';
import type { LoadSettings, OwnCluster, Suite, SuiteContext, SuiteOutcome, Table } from '../suite.ts';
import { atMost, ratio } from '../target.ts';
import { byCause, CAUSES, type WakeUps } from '../wake-ups/probe.ts';
import { countWakeUps, writeProbedRelease } from '../wake-ups/probed-release.ts';
import { wsWay } from '../ways/ws.ts';
import { updates } from '../workloads/update.ts';
import { prepareWorkload, workloadContender } from '../workloads/workload.ts';

interface Phase {
  readonly name: string;
  readonly clients: number;
  /** The mean of the exponentially distributed pause before each commit. */
  readonly pauseMs?: number;
}

interface Side {
  readonly name: string;
  readonly directory: string;
  readonly own: OwnCluster;
  readonly contender: Contender;
}

/** A process's figures in one turn. Those of a storage node are the mean of all six. */
interface Use {
  readonly cpuMsPerSecond: number;
  readonly wakeUps: WakeUps;
}

interface Turn {
  readonly load: LoadResult;
  readonly compute: Use;
  readonly storage: Use;
}

interface Row {
  readonly phase: Phase;
  readonly release: string;
  readonly turns: Turn[];
}

const IDLE: Phase = { name: 'idle', clients: 0 };
const CROWD: Phase = { name: '64 clients', clients: 64 };
const PHASES: readonly Phase[] = [
  IDLE,
  { name: '1 client', clients: 1 },
  { name: '16 that pause', clients: 16, pauseMs: 100 },
  CROWD,
];
const UPDATES = updates('bench_wake_ups', 10_000);
/** The rest lets the work that follows a write end. A turn must span the intervals of an idle server's periodic tasks. */
const IDLE_TURN = { restMs: 3_000, shortestMs: 2_000 };

export const wakeUps: Suite = {
  name: 'wake-ups',
  about: 'how often the compute node and a storage node wake, by cause, when idle and under load',
  takes: ['beside'],
  run: async (context) => {
    const root = dirname(createRequire(import.meta.url).resolve('tidemark/package.json'));
    const sides = [await startSide(context, 'this release', root)];
    if (context.beside !== undefined) sides.push(await startSide(context, 'other release', context.beside));
    const rows: Row[] = [];
    for (const phase of PHASES) {
      const entries = sides.map((side) => ({ side, turns: [] as Turn[] }));
      for (let round = 0; round < context.load.rounds; round += 1) {
        context.say(`${phase.name}: round ${round + 1} of ${context.load.rounds}…`);
        for (const { side, turns } of round % 2 === 0 ? entries : entries.toReversed())
          turns.push(await takeTurn(side, phase, context.load));
      }
      rows.push(...entries.map(({ side, turns }) => ({ phase, release: side.name, turns })));
      // A warm-up before the idle phase would leave background work for it.
      if (phase === IDLE && !context.isQuick)
        for (const { contender } of sides) await warmUp(contender, CROWD.clients, context);
    }
    return outcomeOf(rows);
  },
};

async function startSide(context: SuiteContext, name: string, root: string): Promise<Side> {
  const directory = mkdtempSync(join(context.scratch, 'release-'));
  writeProbedRelease(directory, root);
  const why = 'this suite counts inside the processes of the servers';
  const { own, target } = await ownCluster(context, why, { release: directory });
  const way = { ...wsWay(target), name };
  await prepareWorkload(UPDATES, way);
  return { name, directory, own, contender: workloadContender(UPDATES, way) };
}

async function takeTurn(
  { directory, own, contender }: Side,
  phase: Phase,
  settings: LoadSettings,
): Promise<Turn> {
  const { clients, pauseMs } = phase;
  const pause = pauseMs === undefined ? undefined : () => sleep(-pauseMs * Math.log(1 - Math.random()));
  const crew = await contender.crew(Math.max(1, clients));
  const operations = crew.operations.slice(0, clients);
  const run = async (durationMs: number): Promise<LoadResult> => {
    if (phase === IDLE) await sleep(Math.max(durationMs, IDLE_TURN.shortestMs));
    return runLoad({ operations, warmUpMs: 0, durationMs, pause });
  };
  try {
    await (phase === IDLE
      ? crew.operations[0]!().then(() => sleep(IDLE_TURN.restMs))
      : run(settings.warmUpMs));
    const [watchCompute, watchStorage] = [startCpuWatch(own.computePids), startCpuWatch(own.storagePids)];
    const startMs = performance.now();
    const load = await run(settings.durationMs);
    const tookMs = performance.now() - startMs;
    const [computeMicros, storageMicros] = [watchCompute().allMicros, watchStorage().allMicros];
    const pids = [...own.computePids, ...own.storagePids];
    const [compute, ...nodes] = await countWakeUps(directory, pids, () => run(settings.durationMs));
    return {
      load,
      compute: { cpuMsPerSecond: computeMicros / tookMs, wakeUps: compute! },
      storage: {
        cpuMsPerSecond: storageMicros / tookMs / nodes.length,
        wakeUps: byCause((cause) => sum(nodes.map((node) => node[cause])) / nodes.length),
      },
    };
  } finally {
    await crew.close();
  }
}

function outcomeOf(rows: readonly Row[]): SuiteOutcome {
  const [idle, crowd] = [IDLE, CROWD].map((phase) => rows.find((row) => row.phase === phase)!) as [Row, Row];
  // An append can wake a node twice: when it arrives, and when the journal has written it.
  const others = ({ storage }: Turn): number =>
    100 * (1 - (ratio(storage.wakeUps.append + storage.wakeUps.file, total(storage)) ?? 0));
  return {
    tables: [
      wakeUpsTable('Wake-ups per second of the compute node', 'compute', rows),
      wakeUpsTable('Wake-ups per second of a storage node', 'storage', rows),
      timesTable(rows),
    ],
    targets: [
      atMost(
        'wake-ups of an idle storage node',
        15,
        'per second',
        medianOf(idle, ({ storage }) => total(storage)),
      ),
      atMost(
        'wake-ups of an idle compute node',
        30,
        'per second',
        medianOf(idle, ({ compute }) => total(compute)),
      ),
      atMost(
        "a storage node's wake-ups for neither appends nor files, at 64 clients",
        25,
        '%',
        medianOf(crowd, others),
      ),
    ],
    results: rows,
  };
}

function wakeUpsTable(title: string, node: 'compute' | 'storage', rows: readonly Row[]): Table {
  const causes = CAUSES.filter((cause) =>
    rows.some((row) => medianOf(row, (turn) => turn[node].wakeUps[cause]) > 0),
  );
  return {
    title,
    head: ['', '', 'all', ...causes],
    rows: rows.map((row) => [
      row.phase.name,
      row.release,
      medianOf(row, (turn) => total(turn[node])).toFixed(1),
      ...causes.map((cause) => medianOf(row, (turn) => turn[node].wakeUps[cause]).toFixed(1)),
    ]),
    note: 'Only the main thread counts, and only the first cause of a wake-up. A client is any socket without gRPC.\nA call is any other gRPC message, and a ping is any HTTP/2 frame without a message.',
  };
}

function timesTable(rows: readonly Row[]): Table {
  return {
    title: 'One-row updates, without the counting',
    head: ['', '', 'commits/s', 'p50 ms', 'p99 ms', 'compute CPU ms/s', 'storage CPU ms/s'],
    rows: rows.map((row) => [
      row.phase.name,
      row.release,
      ...(['perSecond', 'p50Ms', 'p99Ms'] as const).map((name) =>
        row.phase === IDLE ? '-' : metric(medianOf(row, ({ load }) => load[name])),
      ),
      ...(['compute', 'storage'] as const).map((node) =>
        metric(medianOf(row, (turn) => turn[node].cpuMsPerSecond)),
      ),
    ]),
    note: 'CPU time is that of all threads of one process.',
  };
}

function medianOf({ turns }: Row, figure: (turn: Turn) => number): number {
  return median(turns.map(figure));
}

function total(use: Use): number {
  return sum(Object.values(use.wakeUps));
}

function sum(values: readonly number[]): number {
  return values.reduce((a, b) => a + b, 0);
}
