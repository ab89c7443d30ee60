/** Runs a sample of the mutants, and checks that their runner can fail. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/processes/sim-process.ts';
import { fingerprintOf, readCatches } from './mutants/catches.ts';
import { findBroken } from './mutants/check-names.ts';
import { judgeMutants } from './mutants/judge.ts';
import { inCase, type Mutant } from './mutants/mutant.ts';
import { MUTANTS } from './mutants/table.ts';

/** Two processes share this time. A release runs the whole table. */
const SAMPLE_S = 30;
const root = join(import.meta.dirname, '../..');
const compiled = join(root, 'build/test');

beforeAll(compileSim);

it('catches every mutant of a sample', { timeout: SIM_TIMEOUT_MS }, () =>
  sim('mutants', '--sample-s', String(SAMPLE_S)),
);

it('has no mutant that uses an unknown name', async () => {
  expect(await findBroken(root, MUTANTS)).toEqual(new Map());
});

/** A mutant that runs `code` whenever its arena makes an LSN. */
function running(name: string, code: string): Mutant {
  const find = 'export function toLsn(value: number): Lsn {';
  return {
    name,
    rule: '',
    arena: 'codec',
    edits: [{ file: 'src/log/lsn.ts', find, replace: `${find} ${code}` }],
  };
}

const FATAL = running('fatal', "throw new Error('lost');");

async function judge(mutants: readonly Mutant[], stored = '') {
  const directory = mkdtempSync(join(tmpdir(), 'tidemark-judge-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const catchesFile = join(directory, 'catches.txt');
  writeFileSync(catchesFile, stored);
  const lines: string[] = [];
  const print = (line: string): void => void lines.push(line);
  const plan = { root, compiled, mutants, seeds: [1, 2], jobs: 1, catchesFile, isUpdating: true, print };
  return { hasPassed: await judgeMutants(plan), lines, catches: readCatches(catchesFile) };
}

it('tries the stored seed first, and stores each catch', async () => {
  const { hasPassed, catches } = await judge([FATAL, { ...FATAL, name: 'new' }], 'fatal 77 5 old');
  expect(hasPassed).toBe(true);
  expect(catches.get('fatal')).toEqual({ seed: 77, costS: 5, fingerprint: fingerprintOf(root, FATAL) });
  expect(catches.get('new')?.seed).toBe(1);
});

it('fails if a mutant survives its stored seed and the others', async () => {
  const { hasPassed, lines, catches } = await judge([running('harmless', ''), FATAL], 'harmless 77 5 old');
  expect(hasPassed).toBe(false);
  expect(lines[0]).toBe('SURVIVED harmless: 3 seeds');
  expect([...catches.keys()]).toEqual(['fatal']);
});

it('fails if a mutant cannot run, even if its exception is swallowed or wrapped', async () => {
  const cases: [Mutant, string][] = [
    [running('syntax', 'if ('), 'Transform failed'],
    [running('swallowed', 'try { renamed(); } catch { value += 1; }'), "Cannot find name 'renamed'"],
    [running('member', 'if (!value.renamed) value += 1;'), "Property 'renamed' does not exist"],
    [running('import', "void import('./renamed.ts');"), 'Cannot find module'],
    [
      running(
        'wrapped',
        "try { (value as any).renamed(); } catch (cause) { throw new Error('lost', { cause }); }",
      ),
      'is not a function',
    ],
    [
      { ...FATAL, name: 'no-case', ...inCase('test/sim/volumes/sleep-cases.ts', 'renamed'), edits: [] },
      'there is no case',
    ],
  ];
  const { hasPassed, lines } = await judge(cases.map(([mutant]) => mutant));
  expect(hasPassed).toBe(false);
  for (const [i, [{ name }, why]] of cases.entries())
    expect(lines[i]).toMatch(new RegExp(`^BROKEN +${name}: .*${why}`));
});

it('fails if the catching seed fails without the mutant too', async () => {
  // No cluster works without storage nodes.
  const hint = { scenario: { storageNodes: 0 } };
  const { hasPassed, lines } = await judge([{ ...FATAL, arena: 'cluster', hint, edits: [] }]);
  expect(hasPassed).toBe(false);
  expect(lines[0]).toMatch(/^ALARM/);
});
