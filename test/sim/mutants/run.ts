/** `npm run sim -- mutants` fails unless every chosen mutant is caught. cli/usage.ts lists the options. */
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { CATCHES_FILE, fingerprintOf, readCatches } from './catches.ts';
import { judgeMutants } from './judge.ts';
import type { Mutant } from './mutant.ts';
import { sampleOf } from './sample.ts';
import { MUTANTS } from './table.ts';

/** Must run in the project root. */
export function runMutants(args: readonly string[]): Promise<boolean> {
  const { values, positionals } = parseArgs({
    args: [...args],
    allowPositionals: true,
    options: {
      only: { type: 'string', multiple: true, default: [] },
      changed: { type: 'boolean', default: false },
      'sample-s': { type: 'string' },
      update: { type: 'boolean', default: false },
      seeds: { type: 'string', default: '200' },
      from: { type: 'string', default: '1' },
      jobs: { type: 'string', default: String(Math.min(2, availableParallelism())) },
    },
  });
  const root = process.cwd();
  const catchesFile = join(root, CATCHES_FILE);
  const catches = readCatches(catchesFile);
  const isChanged = (mutant: Mutant): boolean =>
    catches.get(mutant.name)?.fingerprint !== fingerprintOf(root, mutant);
  // In `--only a b c`, the names after the first are parsed as positionals.
  const names = [...values.only, ...positionals].flatMap((name) => name.split(','));
  let mutants = names.length === 0 ? MUTANTS : names.map(mutantNamed);
  if (values.changed) mutants = mutants.filter(isChanged);
  if (values['sample-s'] !== undefined)
    mutants = sampleOf(mutants, catches, isChanged, countOf(values['sample-s']));
  return judgeMutants({
    root,
    compiled: fileURLToPath(new URL('../../..', import.meta.url)),
    mutants,
    seeds: Array.from({ length: countOf(values.seeds) }, (_, i) => countOf(values.from) + i),
    jobs: countOf(values.jobs),
    catchesFile,
    isUpdating: values.update,
    print: console.log,
  });
}

function mutantNamed(name: string): Mutant {
  const found = MUTANTS.find((mutant) => mutant.name === name);
  if (found === undefined) throw new Error(`there is no mutant called ${name}`);
  return found;
}

function countOf(text: string): number {
  const value = Number(text);
  if (!Number.isInteger(value) || value < 1) throw new Error(`"${text}" is not a positive integer`);
  return value;
}
