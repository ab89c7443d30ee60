/** Checks what the runs of CI contain. It reads the recorded costs, and times nothing. */
import { globSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { BUDGET_MINUTES, costOf, minutesOf, PARTS, partsOf, runOf, updatedCosts } from '../../ci/budget.ts';
import { fingerprintOf, ROOT, readCosts } from '../../ci/costs.ts';
import { readFeatureFolders } from '../../ci/features.ts';
import { CORE, featureInput, type Input } from '../../ci/inputs.ts';
import { type Job, listJobs } from '../../ci/jobs.ts';
import { readTree } from '../../ci/references.ts';
import { Selection } from '../../ci/selection.ts';

const NUMBERS = Array.from({ length: PARTS }, (_, index) => index + 1);
const namesOf = (jobs: readonly Job[]) => jobs.map(({ name }) => name);
/** Several other features, the console or the simulator build on these. */
const WIDELY_USED = [
  'backup',
  'changes',
  'deploy',
  'diff',
  'embedded-replicas',
  'global',
  'sqlean',
  'vectors',
];
const ADVICE = 'Make tests cheaper, or features less dependent on each other (docs/internals/testing.md#ci)';

describe("the project's runs", () => {
  const jobs = listJobs(readCosts());
  const selection = new Selection(jobs, readTree(), readFeatureFolders());
  const longestRunFor = (input: Input): number => {
    const selected = selection.jobsFor(input);
    return Math.max(...NUMBERS.map((part) => minutesOf(runOf(jobs, selected, part))));
  };

  it.each(selection.features)('stay within the budget for a change of %s', (feature) => {
    const budget = WIDELY_USED.includes(feature) ? BUDGET_MINUTES.widelyUsedFeature : BUDGET_MINUTES.feature;
    expect(longestRunFor(featureInput(feature)), ADVICE).toBeLessThanOrEqual(budget);
  });

  it('stay within the budget for a change of the core', () => {
    expect(longestRunFor(CORE), ADVICE).toBeLessThanOrEqual(BUDGET_MINUTES.core);
  });

  it('stay within the budget for everything', () => {
    expect(minutesOf(jobs), ADVICE).toBeLessThanOrEqual(BUDGET_MINUTES.all);
  });

  it('have each job for a change of the core or of some feature', () => {
    const inputs = [CORE, ...selection.features.map(featureInput)];
    const selected = new Set(inputs.flatMap((input) => selection.jobsFor(input)));
    expect(namesOf(jobs.filter((job) => !selected.has(job)))).toEqual([]);
  });

  it('include every test file', () => {
    const files = globSync('test/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules'] });
    const placed = namesOf([...partsOf(jobs).flat(), ...jobs.filter(({ isInEveryRun }) => isInEveryRun)]);
    expect(files.length).toBeGreaterThan(500);
    expect(files.filter((file) => !placed.includes(file))).toEqual([]);
  });

  it('have parts of equal cost, unless one job costs more than a part', () => {
    const costs = partsOf(jobs).flatMap((part) => (part.length > 1 ? costOf(part) : []));
    expect(Math.max(...costs) / Math.min(...costs)).toBeLessThan(1.02);
  });

  it.each(['lint', 'types', 'test/smoke/', 'test/unit/house/', 'test/surface/', 'test/responses/'])(
    'all have %s',
    (start) => {
      const matching = jobs.filter(({ name }) => name.startsWith(start));
      expect(new Set(matching.map(({ isInEveryRun }) => isInEveryRun))).toEqual(new Set([true]));
    },
  );

  it.each([
    [CORE, 'blackbox'],
    [CORE, 'test/sim/sim.test.ts'],
    [CORE, 'test/integration/faults.test.ts'],
    [CORE, 'test/e2e/readme.test.ts'],
    [CORE, 'test/integration/newest-release.test.ts'],
    ['feature global', 'blackbox-regions'],
    ['feature global', 'test/sim/sim.test.ts'],
    ['feature backup', 'test/e2e/features/console/backups.test.ts'],
    ['README.md', 'test/e2e/readme.test.ts'],
    ['docs/operation/staging.md', 'test/e2e/cluster-guide.test.ts'],
    ['docs/prometheus/alerts.yml', 'test/integration/prometheus.test.ts'],
    ['test/sim/cli/seed-worker.ts', 'test/sim/sim.test.ts'],
    ['test/blackbox/applications/main.ts', 'blackbox'],
  ])('have, for a change of %s, %s', (input, name) => {
    const selected = selection.jobsFor(input).filter(({ isInEveryRun }) => !isInEveryRun);
    expect(namesOf(selected)).toContain(name);
    expect(selected.length).toBeLessThan(jobs.length / 2);
  });
});

describe('the rotation', () => {
  const files = NUMBERS.map(
    (part) => [`test/integration/${String(part).padStart(2, '0')}.test.ts`, ''] as const,
  );
  const costs = new Map(files.map(([name]) => [name, { fullS: 400, fingerprint: '' }]));
  const jobs = listJobs(costs, files).filter(({ project }) => project !== 'step');

  it('fills the time that a small change leaves with the following parts', () => {
    expect(runOf(jobs, [], PARTS)).toEqual([jobs[0], jobs[1], jobs.at(-1)]);
  });

  it('adds one part to a large change', () => {
    expect(runOf(jobs, jobs.slice(0, 9), 20)).toEqual([...jobs.slice(0, 9), jobs[19]]);
  });
});

describe('costs', () => {
  const files = [...'abcdefgh'].map((name) => [`test/integration/${name}.test.ts`, 'old\n'] as const);
  const costs = new Map(
    files.map(([name, source]) => [name, { fullS: 50, fingerprint: fingerprintOf(source) }]),
  );
  const [CHANGED, NEW, KEPT] = [files[0]![0], 'test/new-folder/new.test.ts', files[1]![0]];
  const jobs = listJobs(costs, [[CHANGED, 'new\n'], [NEW, ''], [KEPT, 'old\r\n'], ...files.slice(3)]);

  it('show which files are new or have changed', () => {
    const changed = jobs.filter(({ project, isChanged }) => project !== 'step' && isChanged);
    expect(namesOf(changed)).toEqual([CHANGED, NEW]);
  });

  it('are scaled when a faster machine records them, and only for files that passed', () => {
    const updated = updatedCosts(
      costs,
      jobs,
      ({ name }) => (name === NEW ? 7 : name === CHANGED ? undefined : 25),
      false,
    );
    expect(updated.get(NEW)).toEqual({ fullS: 14, fingerprint: fingerprintOf('') });
    for (const name of [CHANGED, KEPT]) expect(updated.get(name)).toBe(costs.get(name));
    expect(updated.has(files[2]![0])).toBe(false);
  });

  it('move a slow unit test from `npm test` to the deep tier', () => {
    const file = 'test/unit/a.test.ts';
    const projectAt = (quickS: number) =>
      listJobs(new Map([[file, { quickS, fingerprint: '' }]]), [[file, '']]).find(({ name }) => name === file)
        ?.project;
    expect([1, 2].map(projectAt)).toEqual(['quick', 'properties']);
  });
});
