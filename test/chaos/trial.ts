/**
 * One trial: a real cluster of six storage nodes and two or three compute nodes, a load, a scenario of
 * faults, and a final read of everything. Processes, mounts and directories are always removed, except for
 * the directory of a trial that broke a rule.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { RealCluster, type RealClusterOptions, STORAGE_NODES } from '../support/processes/real-cluster.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import { type Judgement, Load } from './load.ts';
import type { PowerSupply } from './places/power.ts';
import { COMPUTE_NODES, type ComputeNodeName, Stage } from './stage.ts';

/** The time after the last repair within which writes must be acknowledged again. */
const RECOVERY_LIMIT_MS = 40_000;
const MAX_VIOLATIONS = 100;
/** Written to the trial's directory if the clients' history breaks a rule. */
const HISTORY_FILE = 'history.json';

export interface Trial {
  readonly stage: Stage;
  readonly load: Load;
  readonly random: SeededRandom;
  readonly urls: readonly string[];
  report(violation: string): void;
  /**
   * Returns the milliseconds until one client, or each, has had a transaction acknowledged that began after
   * this call. Returns null after a timeout.
   */
  served(who: 'one' | 'all'): Promise<number | null>;
  /**
   * Call this when everything has just been repaired. It waits until a new transaction is acknowledged, and
   * records how long that took.
   */
  recovered(): Promise<number>;
}

export interface TrialOptions {
  readonly seed: number;
  readonly signal: AbortSignal;
  readonly cluster?: RealClusterOptions;
  readonly power?: PowerSupply;
  readonly writers?: number;
  readonly readers?: number;
  /** See LoadOptions. */
  readonly eagerReaders?: number;
  /** Defaults to COMPUTE_NODES. */
  readonly computeNodes?: readonly ComputeNodeName[];
  /** Called with each violation as soon as it is found. */
  readonly onViolation?: (violation: string) => void;
  readonly scenario: (trial: Trial) => Promise<void>;
}

export interface TrialResult extends Judgement {
  readonly seed: number;
  readonly kills: number;
  readonly pauses: number;
  readonly stops: number;
  readonly powerCuts: number;
  /** The time from each complete repair until a transaction that began after it was acknowledged. */
  readonly recoveriesMs: readonly number[];
  /** How long each process took to become ready. */
  readonly startsMs: readonly number[];
  /** The time from the last repair until every client was served. */
  readonly allServedMs: number;
  readonly takeOvers: number;
  readonly durationMs: number;
  readonly violations: readonly string[];
  readonly story: readonly string[];
  /** Counts of the errors that processes logged. */
  readonly complaints: Readonly<Record<string, number>>;
  /** The directory with data and logs. It is kept only if a rule was broken. */
  readonly directory: string;
}

export async function runTrial(options: TrialOptions): Promise<TrialResult> {
  const { seed, signal, computeNodes = COMPUTE_NODES, eagerReaders = 0 } = options;
  const startedMs = performance.now();
  const random = new SeededRandom(seed);
  const cluster = await RealCluster.start(variety(random, options));
  const violations: string[] = [];
  const report = (violation: string): void => {
    if (violations.length >= MAX_VIOLATIONS || violations.includes(violation)) return;
    violations.push(violation);
    options.onViolation?.(violation);
  };
  const stage = new Stage({ cluster, power: options.power ?? null, report, signal });
  const recoveriesMs: number[] = [];
  let load: Load | null = null;
  let isComplete = false;
  try {
    signal.throwIfAborted();
    await Promise.all(computeNodes.slice(1).map((name) => cluster.startCompute(name)));
    const urls = computeNodes.map((name) => cluster.url(name));
    const { writers, readers } = options;
    load = await Load.start({
      urls,
      seed,
      eagerReaders,
      log: (event) => stage.log(event),
      report,
      keepHistory: (history) => writeFileSync(join(cluster.directory, HISTORY_FILE), JSON.stringify(history)),
      ...(writers === undefined ? {} : { writers }),
      ...(readers === undefined ? {} : { readers }),
    });
    const served = serviceOf(load, signal);
    await options.scenario({
      stage,
      load,
      random,
      urls,
      report,
      served,
      recovered: async () => {
        const tookMs = await served('one');
        if (tookMs === null)
          report(`no client could write ${RECOVERY_LIMIT_MS} ms after everything was repaired`);
        recoveriesMs.push(tookMs ?? RECOVERY_LIMIT_MS);
        return tookMs ?? RECOVERY_LIMIT_MS;
      },
    });
    await stage.heal();
    stage.log('all processes are running again');
    const allServedMs = await served('all');
    if (allServedMs === null)
      report(`not every client could write ${RECOVERY_LIMIT_MS} ms after everything was repaired`);
    stage.log('all clients are served again');
    const judgement = await load.judge();
    for (const crash of cluster.crashes) report(`a process ended by itself: ${crash}`);
    const result = {
      ...judgement,
      seed,
      kills: stage.kills,
      pauses: stage.pauses,
      stops: stage.stops,
      powerCuts: stage.powerCuts,
      recoveriesMs,
      startsMs: stage.startsMs,
      allServedMs: allServedMs ?? RECOVERY_LIMIT_MS,
      takeOvers: await takeOversIn(cluster, computeNodes),
      durationMs: Math.round(performance.now() - startedMs),
      violations,
      story: stage.story,
      complaints: await complaintsIn(cluster, computeNodes),
      directory: cluster.directory,
    };
    isComplete = violations.length === 0;
    return result;
  } finally {
    if (isComplete || signal.aborted) await cluster.destroy();
    else await cluster.stop();
    await load?.abandon();
  }
}

/**
 * Draws sizes from the seed. Small caches force constant reads from storage, a short history window causes
 * garbage collection, and a small ring wraps.
 */
function variety(random: SeededRandom, { cluster, power }: TrialOptions): RealClusterOptions {
  return {
    pgPages: random.pick([16, 64, 2_621_440]),
    commitTimeoutMs: 3_000,
    deadlineFactor: 1,
    ...cluster,
    environment: {
      TIDEMARK_PAGE_CACHE_BYTES: random.pick(['128KiB', '1MiB', '256MiB']),
      TIDEMARK_WINDOW_MS: random.pick(['500', '86400000']),
      TIDEMARK_JOURNAL_BYTES: random.pick(['8MiB', '64MiB']),
      ...cluster?.environment,
    },
    placeOf: (name) => {
      const node = STORAGE_NODES.find((known) => known === name);
      const disk =
        power === undefined || node === undefined ? {} : { dataDirectory: power.directoryOf(node) };
      return { ...disk, ...cluster?.placeOf?.(name) };
    },
  };
}

/** Returns a trial's `served` for this load. */
export function serviceOf(load: Load, signal: AbortSignal): (who: 'one' | 'all') => Promise<number | null> {
  return async (who) => {
    const startMs = performance.now();
    const before = load.acknowledged();
    // The second of a client's next two transactions must have begun after this call.
    const isServed = (count: number, client: number): boolean => count >= (before[client] ?? 0) + 2;
    for (;;) {
      const now = load.acknowledged();
      const tookMs = Math.round(performance.now() - startMs);
      if (who === 'one' ? now.some(isServed) : now.every(isServed)) return tookMs;
      if (tookMs > RECOVERY_LIMIT_MS) return null;
      await sleep(5, undefined, { signal });
    }
  };
}

async function complaintsIn(
  cluster: RealCluster,
  computeNodes: readonly string[],
): Promise<Record<string, number>> {
  const complaints: Record<string, number> = {};
  for (const name of [...STORAGE_NODES, ...computeNodes]) {
    for (const line of (await cluster.log(name)).split('\n')) {
      if (line === '' || /"level":"(debug|info|warn)"/.test(line)) continue;
      const message = `${name}: ${line.slice(0, 400).replace(/"time":"[^"]*",/, '')}`;
      complaints[message] = (complaints[message] ?? 0) + 1;
    }
  }
  return complaints;
}

async function takeOversIn(cluster: RealCluster, computeNodes: readonly string[]): Promise<number> {
  const logs = await Promise.all(computeNodes.map((name) => cluster.log(name)));
  return logs.join('\n').split('"message":"took over the volume"').length - 1;
}
