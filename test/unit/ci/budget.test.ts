/** Checks what the runs of CI contain. It reads the recorded costs, and times nothing. */
import { globSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { BUDGET_S, costOf, PARTS, partsOf, runOf, updatedCosts } from '../../ci/budget.ts';
import { fingerprintOf, ROOT, readCosts } from '../../ci/costs.ts';
import { type Job, listJobs } from '../../ci/jobs.ts';

const NUMBERS = Array.from({ length: PARTS }, (_, index) => index + 1);
const namesOf = (jobs: readonly Job[]) => jobs.map(({ name }) => name);

describe("the project's runs", () => {
  const jobs = listJobs(readCosts());

  it.each(NUMBERS)('stay within the budget with part %i', (part) => {
    const advice = 'Record the costs of changed files, or make tests cheaper (docs/internals/testing.md#ci)';
    expect(costOf(runOf(jobs, part)), advice).toBeLessThanOrEqual(BUDGET_S);
  });

  it('include every test file', () => {
    const files = globSync('test/**/*.test.ts', { cwd: ROOT, exclude: ['**/node_modules'] });
    const placed = namesOf([...partsOf(jobs).flat(), ...jobs.filter(({ isInEveryRun }) => isInEveryRun)]);
    expect(files.length).toBeGreaterThan(500);
    expect(files.filter((file) => !placed.includes(file))).toEqual([]);
  });

  it('have parts of equal cost', () => {
    const costs = partsOf(jobs).map(costOf);
    expect(Math.max(...costs) / Math.min(...costs)).toBeLessThan(1.02);
  });

  it.each([
    'lint',
    'types',
    'blackbox',
    'test/smoke/',
    'test/sim/sim.',
    'test/integration/faults.',
    'test/e2e/readme.',
    'test/integration/newest-release',
  ])('all have %s', (start) => {
    const matching = jobs.filter(({ name }) => name.startsWith(start) && name !== 'blackbox-regions');
    expect(new Set(matching.map(({ isInEveryRun }) => isInEveryRun))).toEqual(new Set([true]));
  });
});

describe('costs', () => {
  const files = [...'abcdefgh'].map((name) => [`test/integration/${name}.test.ts`, 'old\n'] as const);
  const costs = new Map(
    files.map(([name, source]) => [name, { fullS: 50, fingerprint: fingerprintOf(source) }]),
  );
  const [CHANGED, NEW, KEPT] = [files[0]![0], 'test/new-folder/new.test.ts', files[1]![0]];
  const jobs = listJobs(costs, [[CHANGED, 'new\n'], [NEW, ''], [KEPT, 'old\r\n'], ...files.slice(3)]);

  it('put a new or changed file into every run, and any other into one', () => {
    const runsWith = (name: string) =>
      NUMBERS.filter((part) => namesOf(runOf(jobs, part)).includes(name)).length;
    expect([CHANGED, NEW, KEPT].map(runsWith)).toEqual([PARTS, PARTS, 1]);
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
    expect([2, 4].map(projectAt)).toEqual(['quick', 'properties']);
  });
});
