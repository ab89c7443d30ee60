/** Checks what CI selects for each kind of change, in a small invented checkout. */
import { describe, expect, it } from 'vitest';
import type { FeatureFolder } from '../../ci/features.ts';
import { changedInputs, changedSince, fingerprintsOf, readFingerprints, SHARED } from '../../ci/inputs.ts';
import { type Job, listJobs } from '../../ci/jobs.ts';
import { planRun } from '../../ci/plan.ts';
import { Selection } from '../../ci/selection.ts';

type Files = Readonly<Record<string, string>>;

const NEEDS = { base: [], middle: ['base'], top: ['middle'], beside: ['middle'], console: [], alone: [] };
const FOLDERS = Object.entries(NEEDS).map(([name, needs]) => ({
  name,
  folder: `cli/features/${name}`,
  needs,
}));
const FILES: Files = {
  'package.json': '',
  'src/log.ts': '',
  'cli/features/list.ts': "import './base/a.ts';",
  'cli/features/base/a.ts': '',
  'cli/features/middle/uses.ts': "import { a } from '../base/a.ts';",
  'cli/features/middle/other.ts': '',
  'cli/features/top/a.ts': "import { a } from '../middle/uses.ts';",
  'cli/features/beside/a.ts': "import { a } from '../middle/other.ts';",
  'cli/features/alone/a.ts': '',
  'console/page.tsx': "import type { A } from '../cli/features/top/a.ts';",
  'docs/guides/mcp.md': '',
  'docs/guides/changes.md': '',
  'docs/alerts/rules.yml': '',
  'test/fixtures/old/data': '',
  'test/support/vitest/setup.ts': '',
  'test/support/cluster.ts': "import '../../cli/features/list.ts'; fork(join(here, 'child.js'));",
  'test/support/child.ts': '',
  'test/support/features/alone/rig.ts': '',
  'test/e2e/plain.test.ts': "import '../support/cluster.ts';",
  'test/e2e/typed.test.ts': "import type { A } from '../../cli/features/alone/a.ts';",
  'test/e2e/importer.test.ts': "import '../../cli/features/top/a.ts';",
  'test/e2e/helped.test.ts': "import '../support/features/alone/rig.ts';",
  'test/e2e/guide.test.ts': "read('../../docs/guides/mcp.md'); list('docs/alerts/');",
  'test/pictures/pictures.test.ts': '',
  'test/pictures/snapshots/one.snap': '',
  ...Object.fromEntries(Object.keys(NEEDS).map((name) => [`test/e2e/features/${name}/${name}.test.ts`, ''])),
};
const TESTS = Object.entries(FILES).filter(([path]) => path.endsWith('.test.ts'));
/** They are unchanged, and too expensive for the rotation to add more than one part. */
const JOBS = listJobs(new Map(), TESTS)
  .filter(({ project }) => project !== 'step')
  .map((job) => ({ ...job, costS: 2_000, isChanged: false }));

const selectionOf = (folders: FeatureFolder[] = FOLDERS) =>
  new Selection(JOBS, new Map(Object.entries(FILES)), folders);
const stateOf = (files: Files) => fingerprintsOf(Object.keys(files), (path) => files[path]!);
const edited = (...paths: string[]): Files => ({
  ...FILES,
  ...Object.fromEntries(paths.map((path) => [path, 'edited'])),
});
const without = (path: string): Files =>
  Object.fromEntries(Object.entries(FILES).filter(([other]) => other !== path));
const namesOf = (jobs: readonly Job[]) =>
  [...new Set(jobs.map(({ name }) => /(\w+)\.test/.exec(name)![1]))].sort().join(' ');
const EVERYTHING = namesOf(JOBS);

function selectedFor(files: Files, selection = selectionOf()): string {
  return namesOf(changedInputs(stateOf(FILES), stateOf(files)).flatMap((input) => selection.jobsFor(input)));
}

describe('a change', () => {
  it.each([
    ['src/log.ts', 'guide helped importer pictures plain typed'],
    ['cli/features/alone/a.ts', 'alone helped'],
    ['client/features/alone/new.ts', 'alone helped'],
    ['cli/features/base/a.ts', 'base importer middle top'],
    ['cli/features/middle/other.ts', 'beside importer middle top'],
    ['cli/features/top/a.ts', 'console importer top'],
    ['console/page.tsx', 'console'],
    ['docs/guides/mcp.md', 'guide'],
    ['docs/alerts/rules.yml', 'guide'],
    ['docs/guides/changes.md', ''],
    ['test/support/child.ts', 'plain'],
    ['test/support/features/alone/rig.ts', 'helped'],
    ['test/pictures/snapshots/one.snap', 'pictures'],
    ['test/costs.tsv', ''],
    ['test/passed.tsv', ''],
  ])('of %s selects: %s', (path, names) => {
    expect(selectedFor(edited(path))).toBe(names);
  });

  it.each([
    'package.json',
    '.ci/run',
    'scripts/compile.mjs',
    'cli/features/list.ts',
    'cli/features/unknown/a.ts',
    'new-folder/a.ts',
    'test/ci/jobs.ts',
    'test/fixtures/old/data',
    'test/pictures/package-lock.json',
    'test/support/vitest/setup.ts',
    'test/unused/data.txt',
  ])('of %s selects everything', (path) => {
    expect(selectedFor(edited(path))).toBe(EVERYTHING);
  });

  it('may be a deletion, a new name, or several changes at once', () => {
    expect(selectedFor(without('docs/guides/mcp.md'))).toBe('guide');
    expect(selectedFor({ ...without('console/page.tsx'), 'console/b.tsx': FILES['console/page.tsx']! })).toBe(
      'console',
    );
    expect(selectedFor(edited('console/page.tsx', 'docs/guides/mcp.md'))).toBe('console guide');
  });

  it('of any feature selects one whose needs cannot be read', () => {
    const folders = FOLDERS.map((folder) => (folder.name === 'beside' ? { ...folder, needs: null } : folder));
    expect(selectedFor(edited('cli/features/alone/a.ts'), selectionOf(folders))).toBe('alone beside helped');
  });
});

describe('a plan', () => {
  it('has everything if there is nothing to compare with', () => {
    expect(changedInputs(readFingerprints('no-such-file'), stateOf(FILES))).toContain(SHARED);
    expect(changedSince('no-such-commit')).toBeNull();
    expect(planRun(JOBS, selectionOf(), null, { all: false }).run).toEqual(JOBS);
  });

  it('has the selected jobs, the changed tests and one part', () => {
    const jobs = JOBS.map((job) => ({ ...job, isChanged: job.name.includes('typed') }));
    const selection = new Selection(jobs, new Map(Object.entries(FILES)), FOLDERS);
    const { run, summary } = planRun(jobs, selection, ['docs/guides/mcp.md'], { all: false, part: '1' });
    expect(namesOf(run)).toBe('alone guide typed');
    expect(summary).toMatch(/3 of 12 jobs.* about 57 minutes.* --part 1$/);
  });

  it.each(['0', '1.5', '999', 'one'])('refuses the part %s', (part) => {
    expect(() => planRun(JOBS, selectionOf(), null, { all: false, part })).toThrow('--part must be');
  });
});

describe('the record of a run', () => {
  const before = stateOf(FILES);
  const tested = stateOf(edited('console/page.tsx', 'docs/guides/mcp.md'));
  const failing = (name: string) => (job: Job) => namesOf([job]) !== name;

  it('leaves nothing to repeat if all the selected jobs have passed', () => {
    expect(selectionOf().passedAfter({ before, tested, current: tested }, failing('plain'))).toEqual(tested);
  });

  it('repeats an input whose job has failed or not run, even if its change is undone', () => {
    const passed = selectionOf().passedAfter({ before, tested, current: tested }, failing('console'));
    expect(changedInputs(passed, tested)).toEqual(['feature console']);
    expect(changedInputs(passed, before)).toContain('feature console');
  });

  it('repeats an input that was edited during the run', () => {
    const passed = selectionOf().passedAfter({ before, tested: before, current: tested }, () => true);
    expect(changedInputs(passed, before)).toEqual(['docs/guides/mcp.md', 'feature console']);
  });
});
