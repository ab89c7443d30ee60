/**
 * Checks that the table matches the source: every `find` text occurs exactly once, and the result compiles.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { compileMutant } from './compile.ts';
import { type Mutant, runsSources } from './mutant.ts';
import { sampleOf } from './sample.ts';
import { MUTANTS } from './table.ts';

const root = join(import.meta.dirname, '../../..');

describe('the table of mutants', () => {
  it('has a name and a rule for each', () => {
    expect(MUTANTS.length).toBeGreaterThanOrEqual(50);
    expect(new Set(MUTANTS.map(({ name }) => name)).size).toBe(MUTANTS.length);
    for (const { name, rule, edits } of MUTANTS) {
      expect(name).toMatch(/^[a-z0-9]+(-[a-z0-9]+)*$/);
      expect(rule.length, name).toBeGreaterThan(20);
      expect(edits.length, name).toBeGreaterThan(0);
    }
  });

  it('names only tests that exist', () => {
    const tests = MUTANTS.flatMap(({ arena, hint }) =>
      arena === 'tests' ? (hint as { file: string }).file : [],
    );
    expect(tests.filter((file) => !existsSync(join(root, file)))).toEqual([]);
  });

  it.each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))(
    '%s matches the source',
    async (_, mutant) => {
      for (const { file, source } of await compileMutant(root, mutant)) {
        expect(source.length, file).toBeGreaterThan(100);
        if (!runsSources(mutant)) expect(source, file).not.toMatch(/from ["']\.[^"']*\.ts["']/);
      }
    },
  );
});

it('samples the changed mutants first, within the budget', () => {
  const mutants = [...'abcdefgh'].map((name): Mutant => ({ name, rule: '', arena: 'codec', edits: [] }));
  const catches = new Map(mutants.map(({ name }) => [name, { seed: 1, costS: 10, fingerprint: '' }]));
  for (const changed of mutants) {
    const sample = sampleOf(mutants, catches, (mutant) => mutant === changed, 35);
    expect([sample[0], sample.length]).toEqual([changed, 3]);
  }
  expect(() => sampleOf(mutants, catches, () => true, 5)).toThrow('no mutant fits');
});
