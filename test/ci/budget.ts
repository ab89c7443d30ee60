/** Divides the jobs into runs of CI, and updates their costs. docs/internals/testing.md#ci has the rules. */
import type { Cost, Costs } from './costs.ts';
import type { Job } from './jobs.ts';

/** How long a run may take on two cores, by what has changed. */
export const BUDGET_MINUTES = { feature: 15, widelyUsedFeature: 25, core: 40, all: 62 } as const;
export const PARTS = 32;
/** Parts are added up to this estimate, which leaves a margin to the smallest budget. */
const FILLED_MINUTES = 13;
/** The recorded CPU seconds that two cores get through in a minute. The rest is idle, or Vitest's own. */
const CPU_S_PER_MINUTE = 105;
/** Unchanged jobs of this cost show how fast a machine is. */
const CALIBRATION_S = 50;

export function costOf(jobs: readonly Job[]): number {
  return jobs.reduce((sum, { costS }) => sum + costS, 0);
}

export function minutesOf(jobs: readonly Job[]): number {
  return costOf(jobs) / CPU_S_PER_MINUTE;
}

/** `jobs` must begin with the most expensive. A changed file keeps its place, so that a fix reorders no part. */
export function partsOf(jobs: readonly Job[]): Job[][] {
  const parts = Array.from({ length: PARTS }, (): Job[] => []);
  for (const job of jobs.filter(({ isInEveryRun }) => !isInEveryRun))
    parts.reduce((cheapest, part) => (costOf(part) < costOf(cheapest) ? part : cheapest)).push(job);
  return parts;
}

/**
 * Returns the jobs of a run: those of every run, the selected ones and this part, which is counted from 1. The
 * following parts fill the time that a small change leaves.
 */
export function runOf(jobs: readonly Job[], selected: readonly Job[], part: number): Job[] {
  const parts = partsOf(jobs);
  let run = new Set([...jobs.filter(({ isInEveryRun }) => isInEveryRun), ...selected]);
  for (const [index, next] of [...parts.slice(part - 1), ...parts.slice(0, part - 1)].entries()) {
    const longer = run.union(new Set(next));
    if (index > 0 && minutesOf([...longer]) > FILLED_MINUTES) break;
    run = longer;
  }
  return jobs.filter((job) => run.has(job));
}

/**
 * Records the new and changed jobs that have passed in all their projects, scaled to the machine of the other costs.
 * With `isAll`, it records every job that has passed, unscaled. It drops the costs of deleted files.
 */
export function updatedCosts(
  costs: Costs,
  jobs: readonly Job[],
  measured: (job: Job) => number | undefined,
  isAll: boolean,
): Costs {
  const known = jobs.filter((job) => !isAll && !job.isChanged && measured(job) !== undefined);
  const knownS = known.reduce((sum, job) => sum + (measured(job) ?? 0), 0);
  const scale = costOf(known) < CALIBRATION_S ? 1 : costOf(known) / knownS;
  const updated = new Map<string, Cost>();
  for (const { name, fingerprint, isChanged } of jobs) {
    const own = jobs.filter((job) => job.name === name);
    const secondsIn = (isQuick: boolean): number | undefined => {
      const job = own.find(({ project }) => (project === 'quick') === isQuick);
      return job && (measured(job) ?? 0) * scale;
    };
    const isRecorded = (isAll || isChanged) && own.every((job) => measured(job) !== undefined);
    const cost = isRecorded
      ? { quickS: secondsIn(true), fullS: secondsIn(false), fingerprint }
      : costs.get(name);
    if (cost !== undefined) updated.set(name, cost);
  }
  return updated;
}
