/** Lists all that CI can run: each test file in each of its Vitest projects, and the other steps of .ci/run. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Cost, type Costs, fingerprintOf, ROOT } from './costs.ts';
import { ownerOf } from './inputs.ts';

export type Project =
  'quick' | 'integration' | 'integration-mocking' | 'e2e' | 'properties' | 'faults' | 'models' | 'simulator';

export interface Job {
  readonly project: Project | 'step';
  readonly name: string;
  /** The file from which its helpers are found. */
  readonly file: string;
  /** Null for a job of the core. */
  readonly feature: string | null;
  readonly costS: number;
  readonly fingerprint: string;
  /** True if the file is new, or has changed since its cost was recorded. */
  readonly isChanged: boolean;
  readonly isInEveryRun: boolean;
}

type JobWithoutCost = Omit<Job, 'costS' | 'isChanged'>;

export const STEP_FINGERPRINT = '-';
const STEP = {
  project: 'step',
  file: '.ci/run',
  feature: null,
  fingerprint: STEP_FINGERPRINT,
  isInEveryRun: false,
} as const;
const STEPS: readonly JobWithoutCost[] = [
  ...['install', 'frameworks', 'format', 'lint', 'types'].map((name) => ({
    ...STEP,
    name,
    isInEveryRun: true,
  })),
  { ...STEP, name: 'forced moves' },
  { ...STEP, name: 'forced short path' },
  { ...STEP, name: 'blackbox', file: 'test/blackbox/main.ts' },
  { ...STEP, name: 'blackbox-regions', file: 'test/blackbox/main.ts', feature: 'global' },
];
/** These files check the public interface, to which every feature adds. */
const FILES_IN_EVERY_RUN = /^test\/(?:surface|responses)\//;

/** `npm test` leaves a unit test that costs more to the deep tier. */
const MAX_QUICK_S = 1.5;
/** `npm test` runs these files whatever they cost. */
const ALWAYS_QUICK = /^test\/(?:smoke|golden|unit\/(?:house|ci))\/|^test\/sim\/mutants\/mutants\./;
/** The assumed cost of a job outside `npm test` that has not been measured. */
const UNMEASURED_S = 15;

const UNITS = /^test\/(?:unit|golden|interaction|contract|smoke|sim\/mutants)\//;
/** These files test pure cores and models. They read no real clock, so they pass however slowly they run. */
const MODELS = [
  /^test\/unit\/(?:storage-node\/core|checkers|src\/(?:log|quorum|register|timeline)|features\/migrate)\//,
  /^test\/unit\/compute-node\/features\/(?:balance\/|changes\/decoder\.|sqlean\/results\.)/,
  /^test\/unit\/compute-node\/features\/backup\/(?:copies|reopening|resting|tenants|versioned-store)\./,
  /^test\/unit\/compute-node\/features\/diff\/(?:merge-shared-migrations|migration\.property|restore-rows)\./,
  /^test\/unit\/compute-node\/(?:log\/take-over\/many-openings|timelines\/idle-volumes)\./,
];
/** The first match applies. Every other file is an integration test, so a new folder cannot be forgotten. */
const PLACES: readonly (readonly [RegExp, ...Project[]])[] = [
  [/^test\/sim\/sim\./, 'quick', 'simulator'],
  [/^test\/(?:fuzz\/|integration\/(?:chaos-|faults\.)|sim\/mutant-sample\.)/, 'faults'],
  [/^test\/model\//, 'models'],
  [/^test\/e2e\//, 'e2e'],
  [/^test\/integration\/bitrot-sample\./, 'properties'],
  // This file replaces a module, which needs Vite's module runner.
  [/^test\/integration\/features\/deploy\/rules\./, 'integration-mocking'],
];

function projectsOf(file: string, source: string, cost: Cost | undefined): readonly Project[] {
  if (ALWAYS_QUICK.test(file)) return ['quick'];
  if (!UNITS.test(file))
    return (PLACES.find(([place]) => place.test(file))?.slice(1) as Project[]) ?? ['integration'];
  const deep = MODELS.some((place) => place.test(file)) ? 'models' : 'properties';
  // A file with `fullRuns` would run the same cases in both tiers.
  if ((cost?.quickS ?? cost?.fullS ?? 0) > MAX_QUICK_S || source.includes('fullRuns(')) return [deep];
  // `npm test` runs a tenth of the random cases.
  return /fast-check|scaledRuns|kv-store-suite\.ts/.test(source) ? ['quick', deep] : ['quick'];
}

/** Returns the path and the source of every test file. */
export function readTestFiles(folder = 'test'): (readonly [string, string])[] {
  return readdirSync(join(ROOT, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = `${folder}/${entry.name}`;
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : readTestFiles(path);
    return path.endsWith('.test.ts') ? [[path, readFileSync(join(ROOT, path), 'utf8')] as const] : [];
  });
}

/** Returns the jobs, the most expensive first. */
export function listJobs(costs: Costs, files = readTestFiles()): Job[] {
  const tests = files.flatMap(([file, source]) =>
    projectsOf(file, source, costs.get(file)).map(
      (project): JobWithoutCost => ({
        project,
        name: file,
        file,
        feature: ownerOf(file),
        fingerprint: fingerprintOf(source),
        isInEveryRun: project === 'quick' || FILES_IN_EVERY_RUN.test(file),
      }),
    ),
  );
  return [...STEPS, ...tests]
    .map((job) => withCost(job, costs.get(job.name)))
    .sort((a, b) => b.costS - a.costS || (a.name < b.name ? -1 : 1));
}

function withCost(job: JobWithoutCost, cost: Cost | undefined): Job {
  const { quickS, fullS, fingerprint } = cost ?? {};
  const costS =
    job.project === 'quick' ? (quickS ?? fullS ?? MAX_QUICK_S) : (fullS ?? quickS ?? UNMEASURED_S);
  return { ...job, costS, isChanged: job.fingerprint !== fingerprint };
}

/** Returns the name under which the reports list a job. */
export function labelOf({ name, project }: Job): string {
  return project === 'step' ? name : `${name} (${project})`;
}
