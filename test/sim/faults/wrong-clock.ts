/**
 * A machine whose clock is wrong by days, also after its processes have restarted. History expires only after a minute,
 * so the fault has its own seeds with an idle period, and is not drawn like the others.
 */
import type { Scenario, SimCluster } from '../cluster/cluster.ts';
import type { FaultKind, PlannedFault } from './fault.ts';

const DAY_MS = 86_400_000;
/** The seeds take these in turn: whose clock is wrong, and by how many days. */
const CASES = [
  ['compute', 2],
  ['zone', 400],
  ['compute', -2],
  ['compute', 365],
  ['zone', -400],
] as const;
const EVERY_NTH_SEED = 48;
/** This keeps the fault's random stream apart from those of the drawn faults. */
const FAULT_INDEX = 900;
const STRIKES_AFTER_MS = 1_000;
const RESTARTS_AFTER_MS = [2_000, 5_000];

export const WRONG_CLOCK_SCENARIO = {
  hasWrongClock: true,
  windowMs: DAY_MS,
  idleMs: 75_000,
} satisfies Partial<Scenario>;

export const WRONG_CLOCK: FaultKind = {
  name: 'clock-wrong-across-restarts',
  weight: 0,
  strike(fault) {
    const { world, cluster } = fault;
    const compute = fault.anyCompute;
    const [whose, days] = CASES[Math.floor(world.seed / EVERY_NTH_SEED) % CASES.length]!;
    const byMs = days * DAY_MS;
    const wrong = whose === 'compute' ? [compute] : fault.anyZone;
    fault.hit(`${wrong.map(({ process }) => process.name).join(' ')} by ${byMs} ms`);
    const shift = (ms: number): void => {
      for (const { process } of wrong) process.wallSkewMs += ms;
    };
    const openAll = (): void => {
      // Other faults may make the takeover fail.
      for (const { name } of cluster.workloads) compute.takeByForce(name).catch(() => {});
    };
    shift(byMs);
    for (const afterMs of RESTARTS_AFTER_MS) {
      fault.later(afterMs, () => fault.computeDown(compute, 20, 200));
      fault.later(afterMs + 500, () => compute.process.later(0, 'opens all volumes', openAll));
    }
    const { idleMs } = WRONG_CLOCK_SCENARIO;
    fault.lasts(idleMs, idleMs + 5_000, () => shift(-byMs));
  },
};

export function drawWrongClockScenario(seed: number): Partial<Scenario> {
  return (seed + 1) % EVERY_NTH_SEED === 0 ? WRONG_CLOCK_SCENARIO : {};
}

export function planWrongClock({ scenario, world }: SimCluster): PlannedFault[] {
  if (scenario.hasWrongClock !== true) return [];
  return [{ index: FAULT_INDEX, kind: WRONG_CLOCK.name, atMs: world.nowMs + STRIKES_AFTER_MS }];
}
