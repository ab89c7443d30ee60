/**
 * A long period without clients before a run's fault phase. The volumes are written and stay open, so their logs rest
 * and their segments sleep. Faults strike as the last writes end, in the middle, and just before the clients return.
 */
import type { PlannedFault } from '../faults/fault.ts';
import { drawPlan, type FaultWeights } from '../faults/plan.ts';
import type { Chance } from '../world/random.ts';
import type { Scenario, SimCluster } from './cluster.ts';

/** Such a seed costs as much as several others. */
const EVERY_NTH_SEED = 48;
/** Every second idle seed has backups, which must rest and wake with their volumes. */
const BACKUPS: Scenario['backups'] = {
  keepMs: 600_000,
  backlogBytes: 1_000_000,
  pieceBytes: 2_000,
  spells: [],
  isStorageForgetful: false,
  rots: false,
};
const BUSY_MS = 1_500;
const EDGE_MS = 800;
const FAULTS_PER_PART = 2;
/** This keeps the faults' random streams apart from those of the fault phase. */
const INDEXES_PER_PART = 1_000;

/** Returns the changes to the scenario of a seed that has an idle period: many volumes, with little load on each. */
export function drawIdleScenario(seed: number, chance: Chance): Partial<Scenario> {
  if (seed % EVERY_NTH_SEED !== 0) return {};
  return {
    idleMs: chance.pick([70_000, 130_000, 190_000]),
    volumes: chance.pick([4, 10, 16]),
    maxOpenVolumes: 32,
    workload: { clients: 2, pauseMs: 800, writes: 0.6 },
    backups: seed % (2 * EVERY_NTH_SEED) === 0 ? BACKUPS : null,
  };
}

/** Schedules the pause of the clients, which have just started. Returns its faults and its end. */
export function planIdlePeriod(
  { world, scenario, workloads, historyReaders }: SimCluster,
  weights: FaultWeights | undefined,
): { readonly plan: readonly PlannedFault[]; readonly untilMs: number } {
  if (scenario.idleMs === undefined) return { plan: [], untilMs: world.nowMs };
  const fromMs = world.nowMs + BUSY_MS;
  const untilMs = fromMs + scenario.idleMs;
  world.after(BUSY_MS, null, 'idle period', () => {
    for (const clients of [...workloads, historyReaders]) clients.pausedUntilMs = untilMs;
  });
  const parts = [
    [fromMs - EDGE_MS, fromMs],
    [fromMs, untilMs],
    [untilMs - EDGE_MS, untilMs],
  ] as const;
  const chance = world.chance('idle period');
  const plan = parts.flatMap(([startMs, endMs], part) =>
    drawPlan(chance.below(2 ** 30), startMs, endMs, { weights, faultCount: FAULTS_PER_PART }).map(
      (fault) => ({
        ...fault,
        index: fault.index + (part + 1) * INDEXES_PER_PART,
      }),
    ),
  );
  return { plan, untilMs };
}
