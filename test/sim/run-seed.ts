/** One run: draws a scenario and its faults from a seed, plays them, and checks the result. */
import { splitByEra } from '../checkers/eras.ts';
import { judge } from '../checkers/judge.ts';
import { SimCluster, type Scenario } from './cluster/cluster.ts';
import { drawIdleScenario, planIdlePeriod } from './cluster/idle-period.ts';
import { drawPlan, Faults, type FaultWeights } from './faults/plan.ts';
import type { PlannedFault } from './faults/fault.ts';
import { drawReplacement, playReplacement } from './faults/replacement.ts';
import { checkConvergence } from './checks/convergence.ts';
import { SPELLS } from './world/object-store.ts';
import type { Chance } from './world/random.ts';
import { type TraceLine, type Violation, World } from './world/world.ts';
import { checkClocks } from './checks/clocks.ts';
import { drawWrongClockScenario, planWrongClock } from './faults/wrong-clock.ts';

export interface SeedOptions {
  readonly trace?: (line: TraceLine) => void;
  /** Draws some kinds of fault more often. */
  readonly weights?: FaultWeights;
  /** Omits these faults of the plan (by index), to find out which ones matter. */
  readonly without?: ReadonlySet<number>;
  /** Overrides the number of faults that is drawn from the seed. */
  readonly faultCount?: number;
  /** Overrides parts of the scenario that is drawn from the seed. */
  readonly scenario?: Partial<Scenario>;
}

export interface SeedResult {
  readonly seed: number;
  readonly violation: Violation | null;
  readonly hash: number;
  readonly events: number;
  readonly virtualMs: number;
  readonly acknowledged: number;
  readonly readsChecked: number;
  readonly restoresChecked: number;
  readonly plan: readonly PlannedFault[];
  /** How often each kind of fault occurred. */
  readonly struck: Readonly<Record<string, number>>;
}

const START_LIMIT_MS = 20_000;
const CHAOS_MS = 7_000;
/** Faults start in this first fraction of the fault phase. The rest lets lasting faults take effect. */
const STRIKING = 0.85;
const CALM_LIMIT_MS = 60_000;
/** All logs count as resting once no heartbeat has had an entry for this long. */
const RESTING_MS = 250;

export function runSeed(seed: number, options: SeedOptions = {}): SeedResult {
  const world = new World(seed, options.trace ?? null);
  const idle =
    options.scenario === undefined ? drawIdleScenario(seed, world.chance('scenario of idleness')) : {};
  const clocks = options.scenario === undefined ? drawWrongClockScenario(seed) : {};
  const replacement =
    options.scenario === undefined ? drawReplacement(seed, world.chance('scenario of replacement')) : {};
  const scenario = { ...drawScenario(world), ...idle, ...clocks, ...replacement, ...options.scenario };
  const cluster = new SimCluster(world, scenario);
  const onRejection = (error: unknown): void => world.fail('an unhandled rejection', error);
  process.on('unhandledRejection', onRejection);
  const { plan, faults } = play(world, cluster, options);
  process.off('unhandledRejection', onRejection);
  if (world.violation === null) {
    judgeAll(world, cluster);
    checkClocks(cluster);
  }
  return {
    seed,
    violation: world.violation,
    hash: world.hash,
    events: world.eventCount,
    virtualMs: world.nowMs,
    acknowledged: cluster.everyWorkload.reduce((sum, { acknowledged }) => sum + acknowledged, 0),
    readsChecked: cluster.oracle.readsChecked,
    restoresChecked: cluster.backups?.restoresChecked ?? 0,
    plan,
    struck: Object.fromEntries(faults?.struck ?? []),
  };
}

/** Checks the clients' histories. Dropped volumes and backtracked eras have no final read. */
export function judgeAll(world: World, { everyWorkload, oracle }: SimCluster): void {
  const known = everyWorkload.flatMap((workload) => {
    const { volume, isDropped } = workload;
    if (volume === null) return [];
    const history = workload.history(oracle);
    const settledAt = isDropped ? Number.POSITIVE_INFINITY : history.settledAt;
    return [{ volume, runs: oracle.runsOf(volume), history: { ...history, settledAt } }];
  });
  for (const { volume, from, history } of splitByEra(known)) {
    const isSettled = history.settledAt < Number.POSITIVE_INFINITY;
    const first = judge(history).violations.find(({ rule }) => isSettled || rule !== 'ledger: not-looked-at');
    if (first !== undefined)
      world.violate(first.rule, `volume ${volume} from lsn:${from} on: ${first.message}`);
  }
}

interface Played {
  readonly plan: readonly PlannedFault[];
  readonly faults: Faults | null;
}

function play(world: World, cluster: SimCluster, { weights, without, faultCount }: SeedOptions): Played {
  cluster.start();
  if (!makeVolumes(world, cluster)) return { plan: [], faults: null };
  for (const workload of cluster.workloads) workload.start();
  cluster.historyReaders.start();
  if (cluster.scenario.replacement !== undefined) playReplacement(cluster, cluster.scenario.replacement);
  const idle = planIdlePeriod(cluster, weights);
  const fromMs = idle.untilMs;
  const plan = [
    ...planWrongClock(cluster),
    ...idle.plan,
    ...drawPlan(world.seed, fromMs, fromMs + CHAOS_MS * STRIKING, { weights, faultCount }),
  ];
  const faults = new Faults(
    cluster,
    plan.filter(({ index }) => without?.has(index) !== true),
  );
  cluster.isQuiet = plan.length === 0;
  if (fromMs > world.nowMs) world.run(fromMs);
  cluster.operators.start();
  cluster.fillers.start();
  cluster.backups?.start();
  world.run(fromMs + CHAOS_MS);
  if (world.violation === null) {
    world.note('world', () => 'the fault phase ends');
    world.after(0, null, 'calm', () => faults.end());
    cluster.operators.stop();
    cluster.fillers.stop();
    cluster.backups?.stop();
    for (const workload of cluster.workloads) workload.stop();
    settle(world, cluster);
  }
  return { plan, faults };
}

function makeVolumes(world: World, cluster: SimCluster): boolean {
  const [first] = cluster.computes;
  let areMade = false;
  world.after(50, null, 'volumes', () => {
    Promise.all(cluster.workloads.map(({ name }) => first?.ensureVolume(name))).then(
      () => {
        areMade = true;
      },
      (error: unknown) => world.fail('making the volumes', error),
    );
  });
  if (!world.run(START_LIMIT_MS, () => areMade)) world.violate('liveness', 'the volumes were not made');
  return areMade;
}

/** Checks that after the faults the cluster recovers by itself within a bounded time. */
export function settle(world: World, cluster: SimCluster): void {
  const limitMs = world.nowMs + CALM_LIMIT_MS;
  const done = (what: string, all: () => Promise<unknown>): void => {
    let isDone = false;
    world.after(0, null, what, () => {
      all().then(
        () => {
          isDone = true;
        },
        (error: unknown) => world.fail(what, error),
      );
    });
    if (!world.run(limitMs, () => isDone))
      world.violate('liveness', `${what}: not within ${CALM_LIMIT_MS} ms after the faults ended`);
  };
  const each = (act: (workload: SimCluster['workloads'][number]) => Promise<void>) => () =>
    Promise.all(cluster.workloads.map(act));
  if (!world.run(limitMs, () => cluster.operators.isIdle && cluster.fillers.isIdle))
    world.violate('liveness', 'operators are still waiting');
  done('finishing the requested drops', () => cluster.operators.settle());
  done('removing unfinished bulk loads', () => cluster.fillers.settle());
  done(
    'a write of every volume',
    each((workload) => workload.until('write')),
  );
  const isIdle = (): boolean =>
    cluster.everyWorkload.every((workload) => workload.isIdle) &&
    cluster.computes.every(({ engines }) => [...engines.values()].every((engine) => engine.running === 0));
  if (!world.run(limitMs, isIdle)) world.violate('liveness', 'clients are still waiting');
  for (const { recorder } of cluster.everyWorkload) recorder.settle(world.nowMs);
  done(
    'a final read of every volume',
    each((workload) => workload.until('look')),
  );
  const { backups } = cluster;
  if (backups !== null) done('a backup of every volume', () => backups.settle());
  checkConvergence(world, cluster, limitMs);
  if (!world.run(limitMs, () => world.nowMs - cluster.lastEntry.atMs > RESTING_MS))
    world.violate(
      'liveness',
      `heartbeats to ${cluster.lastEntry.node} still name ${cluster.lastEntry.volume}`,
    );
}

/** From one data centre to distant zones. On a slower network, more is in flight when a fault occurs. */
const NETWORKS = [
  { typicalMs: 0.15, longestMs: 5 },
  { typicalMs: 0.6, longestMs: 40 },
  { typicalMs: 3, longestMs: 200 },
] as const;

/** Most seeds have just enough load to have work in flight when a fault occurs. One in eight is dense. */
const PAUSES_MS = [20, 60, 120, 120, 200, 200, 300, 300] as const;

export function drawScenario(world: World): Scenario {
  const chance = world.chance('scenario');
  const bulkLoads = world.chance('scenario of fillings');
  return {
    storageNodes: chance.pick([6, 6, 7, 8, 9]),
    spareNodes: chance.pick([0, 1, 2, 3]),
    computeNodes: chance.integer(2, 3),
    volumes: chance.integer(1, 2),
    lal: chance.pick([200, 1_000, 5_000]),
    pgPages: chance.pick([2, 3, 5]),
    windowMs: chance.pick([400, 2_000, 60_000]),
    cachePages: chance.pick([4, 8, 64]),
    maxOpenVolumes: 12,
    network: chance.pick(NETWORKS),
    slowestDisk: chance.pick([1, 1, 4, 12]),
    workload: {
      clients: chance.integer(3, 6),
      pauseMs: chance.pick(PAUSES_MS),
      writes: chance.pick([0.3, 0.5, 0.8]),
    },
    timelines: {
      operators: chance.pick([0, 0, 0, 0, 0, 1, 2]),
      pauseMs: chance.pick([100, 300, 800]),
      kills: chance.pick([0, 0.1, 0.3]),
      maxVolumes: chance.integer(3, 7),
      backMs: chance.pick([200, 1_000, 3_000]),
    },
    bulkLoads: {
      bulkLoads: bulkLoads.pick([0, 0, 0, 0, 0, 0, 1, 2]),
      maxPages: bulkLoads.pick([3, 8, 14]),
    },
    backups: drawBackups(world.chance('scenario of backups')),
    keptRuns: chance.pick([1, 1, 2, 16]),
    sealWaitManifestBytes: chance.pick([0, 1_000, 100_000]),
    peerMessageBytes: chance.pick([100, 100, 1_000_000]),
    forgetAfterMs: world.chance('scenario of forgetting').pick([undefined, 1, 1, 1_500]),
    largeCommits: world.chance('scenario of large commits').pick([0, 0, 0.05, 0.4]),
  };
}

function drawBackups(chance: Chance): Scenario['backups'] {
  if (!chance.chance(1 / 6)) return null;
  return {
    keepMs: chance.pick([2_000, 600_000]),
    backlogBytes: chance.pick([0, 1_000_000]),
    pieceBytes: chance.pick([100, 2_000, 2_000]),
    spells: chance.some(SPELLS, chance.pick([0, 1, 2, 5])),
    isStorageForgetful: chance.chance(0.3),
    rots: chance.chance(0.2),
  };
}
