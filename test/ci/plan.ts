/** Plans a run of CI, and prints its jobs, the reason for each, and the estimate. */
import { spawnSync } from 'node:child_process';
import { costOf, minutesOf, PARTS, runOf } from './budget.ts';
import { ROOT } from './costs.ts';
import { type Input, SHARED } from './inputs.ts';
import { type Job, labelOf } from './jobs.ts';
import type { Selection } from './selection.ts';

export interface PlanOptions {
  readonly all: boolean;
  readonly part?: string | undefined;
  /** A commit that is known to pass. The default is the state in test/passed.tsv. */
  readonly base?: string | undefined;
}

export interface Plan {
  readonly run: readonly Job[];
  readonly summary: string;
}

/** `changed` is null if there is nothing to compare with. */
export function planRun(
  jobs: readonly Job[],
  selection: Selection,
  changed: readonly Input[] | null,
  options: PlanOptions,
): Plan {
  if (options.all) return { run: jobs, summary: `Everything: ${sizeOf(jobs, jobs)}.` };
  const part = partOf(options);
  const reasons = new Map<Job, string>();
  for (const job of jobs) if (job.isChanged) reasons.set(job, 'new or changed');
  for (const input of inputsOf(changed)) {
    const selected = selection.jobsFor(input).filter(({ isInEveryRun }) => !isInEveryRun);
    console.log(`changed: ${input}, which selects ${selected.length} jobs with ${secondsOf(selected)}`);
    for (const job of selected) reasons.getOrInsert(job, `for ${input}`);
  }
  const run = runOf(jobs, [...reasons.keys()], part);
  for (const job of run.filter(({ isInEveryRun }) => !isInEveryRun))
    console.log(`${reasons.get(job) ?? 'in rotation'}: ${labelOf(job)}`);
  const always = jobs.filter(({ isInEveryRun }) => isInEveryRun);
  console.log(`in every run: ${always.length} jobs with ${secondsOf(always)}`);
  const repeat = `.ci/run --part ${part}${options.base === undefined ? '' : ` --base ${options.base}`}`;
  return { run, summary: `From part ${part} of ${PARTS}: ${sizeOf(run, jobs)}. To repeat it: ${repeat}` };
}

function inputsOf(changed: readonly Input[] | null): readonly Input[] {
  if (changed === null) console.log('Git cannot tell what has changed, so everything runs.');
  return changed === null || changed.includes(SHARED) ? [SHARED] : changed;
}

/** By default the commit's hash selects the part. Outside a Git checkout, it is the first. */
function partOf({ part }: PlanOptions): number {
  if (part === undefined) {
    const { stdout } = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: ROOT, encoding: 'utf8' });
    return ((Number.parseInt(stdout?.slice(0, 8), 16) || 0) % PARTS) + 1;
  }
  if (!/^[1-9]\d*$/.test(part) || Number(part) > PARTS)
    throw new Error(`--part must be a number from 1 to ${PARTS}.`);
  return Number(part);
}

function secondsOf(jobs: readonly Job[]): string {
  return `${Math.round(costOf(jobs))} recorded CPU seconds`;
}

function sizeOf(run: readonly Job[], jobs: readonly Job[]): string {
  return `${run.length} of ${jobs.length} jobs, with ${secondsOf(run)}, or about ${Math.round(minutesOf(run))} minutes on two cores`;
}
