/**
 * Plans a run of CI, and records its results.
 *
 *     node test/ci/main.ts plan [--part N] [--base COMMIT] [--all]    prints the plan, and in .ci/run stores it
 *     node test/ci/main.ts record [--all]                             updates test/costs.tsv and test/passed.tsv
 */
import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { updatedCosts } from './budget.ts';
import { COSTS_FILE, formatCosts, ROOT, readCosts, readTable, UNHANDLED } from './costs.ts';
import { readFeatureFolders } from './features.ts';
import {
  changedInputs,
  changedSince,
  currentFingerprints,
  formatFingerprints,
  PASSED_FILE,
  readFingerprints,
} from './inputs.ts';
import { type Job, labelOf, listJobs, STEP_FINGERPRINT } from './jobs.ts';
import { type PlanOptions, planRun } from './plan.ts';
import { readTree } from './references.ts';
import { Selection } from './selection.ts';

const REPORT = process.env.TIDEMARK_TEST_REPORT ?? join(ROOT, 'build/ci');
/** The fingerprints at the start of the run. */
const TESTED_FILE = join(REPORT, 'inputs.tsv');
const costs = readCosts();
const jobs = listJobs(costs);
const selection = new Selection(jobs, readTree(), readFeatureFolders());
const current = currentFingerprints();

function plan(options: PlanOptions): void {
  const sincePassed = current && changedInputs(readFingerprints(PASSED_FILE), current);
  const changed = options.base === undefined ? sincePassed : changedSince(options.base);
  const { run, summary } = planRun(jobs, selection, changed, options);
  console.log(summary);
  // A plan by itself must not give a later checkout the results of an earlier run.
  if (process.env.TIDEMARK_TEST_REPORT === undefined) return;
  mkdirSync(REPORT, { recursive: true });
  writeFileSync(join(REPORT, 'plan.txt'), `${summary}\n`);
  writeFileSync(join(REPORT, 'plan.tsv'), run.map(({ project, name }) => `${project}\t${name}\n`).join(''));
  if (current !== null) writeFileSync(TESTED_FILE, formatFingerprints(current));
}

function readReport(name: string): string[][] {
  return existsSync(join(REPORT, name)) ? readTable(join(REPORT, name)) : [];
}

/** Returns the CPU seconds of a job, if its last run has passed and its file has not changed since. */
function readMeasured(): (job: Job) => number | undefined {
  const rows = [
    ...readReport('files.tsv').map(([, cpu, label, fingerprint]) => [`${label} ${fingerprint}`, cpu]),
    ...readReport('steps.tsv').map(([cpu, , label]) => [`${label} ${STEP_FINGERPRINT}`, cpu]),
  ];
  if (rows.length === 0)
    throw new Error(`${REPORT} has no report. Run .ci/run, or Vitest with TIDEMARK_TEST_REPORT=build/ci.`);
  const measured = new Map(rows.map(([key, cpu]) => [key, cpu === '-' ? undefined : Number(cpu)]));
  return (job) => measured.get(`${labelOf(job)} ${job.fingerprint}`);
}

function record(isAll: boolean): void {
  // Such an error fails the run, although the file that caused it may count as passed.
  if (readReport('failed-tests.txt').some(([line]) => line?.startsWith(UNHANDLED)))
    throw new Error(`Nothing is recorded, because ${REPORT}/failed-tests.txt has an ${UNHANDLED}.`);
  const measured = readMeasured();
  const updated = updatedCosts(costs, jobs, measured, isAll);
  writeFileSync(COSTS_FILE, formatCosts(updated));
  for (const job of listJobs(updated).filter(({ isChanged }) => isChanged))
    console.log(`not measured: ${labelOf(job)}`);
  if (current === null || !existsSync(TESTED_FILE)) return;
  const states = { before: readFingerprints(PASSED_FILE), tested: readFingerprints(TESTED_FILE), current };
  const passed = selection.passedAfter(states, (job) => measured(job) !== undefined);
  writeFileSync(PASSED_FILE, formatFingerprints(passed));
  for (const input of changedInputs(passed, current)) console.log(`not passed: ${input}`);
  console.log('Commit test/costs.tsv and test/passed.tsv, so that later runs do not repeat what has passed.');
}

try {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { part: { type: 'string' }, base: { type: 'string' }, all: { type: 'boolean', default: false } },
  });
  const command = positionals.join(' ');
  if (command === 'plan') plan(values);
  else if (command === 'record') record(values.all);
  else throw new Error('Use `plan [--part N] [--base COMMIT] [--all]` or `record [--all]`.');
} catch (error) {
  console.error((error as Error).message);
  process.exitCode = 2;
}
