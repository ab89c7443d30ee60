/** Divides the jobs into runs of CI, and updates their costs. docs/internals/testing.md#ci has the rules. */
import type { Cost, Costs } from './costs.ts';
import type { Job } from './jobs.ts';

/** The recorded CPU seconds that two slow cores get through in 35 minutes. */
export const BUDGET_S = 3_800;
export const PARTS = 8;
/** Unchanged jobs of this cost show how fast a machine is. */
const CALIBRATION_S = 100;

export function costOf(jobs: readonly Job[]): number {
  return jobs.reduce((sum, { costS }) => sum + costS, 0);
}

/** `jobs` must begin with the most expensive. A changed file keeps its place, so that a fix reorders no part. */
export function partsOf(jobs: readonly Job[]): Job[][] {
  const parts = Array.from({ length: PARTS }, (): Job[] => []);
  for (const job of jobs.filter(({ isInEveryRun }) => !isInEveryRun))
    parts.reduce((cheapest, part) => (costOf(part) < costOf(cheapest) ? part : cheapest)).push(job);
  return parts;
}

/** Returns the jobs of the run with this part, which is counted from 1. */
export function runOf(jobs: readonly Job[], part: number): Job[] {
  const own = new Set(partsOf(jobs)[part - 1]);
  return jobs.filter((job) => job.isInEveryRun || job.isChanged || own.has(job));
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
