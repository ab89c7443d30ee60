/** Repeats the runs of runs.ts, or those that the arguments name, and replaces their reports. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { commandOf, RUN_NAMES, RUNS, type RunName, reportPath } from './runs.ts';

const ROOT = join(import.meta.dirname, '../..');
/** A report says whether the checkout had changes, so none is replaced before the last run has ended. */
const STAGE = 'build/figures';

const named = process.argv.slice(2);
const unknown = named.find((name) => !Object.hasOwn(RUNS, name));
if (unknown !== undefined)
  throw new Error(`There is no run ${unknown}. Choose from: ${RUN_NAMES.join(', ')}.`);
const wanted = RUN_NAMES.filter((name) => named.length === 0 || named.includes(name));

mkdirSync(join(ROOT, STAGE), { recursive: true });
const measured = wanted.filter(measure);
for (const name of measured) {
  const report = JSON.parse(readFileSync(join(ROOT, STAGE, `${name}.json`), 'utf8'));
  writeFileSync(reportPath(name), `${JSON.stringify(report, rounded)}\n`);
}
const failed = wanted.filter((name) => !measured.includes(name));
if (failed.length > 0)
  throw new Error(`Some runs failed. Repeat them: node test/figures/measure.ts ${failed.join(' ')}`);

function measure(name: RunName): boolean {
  const words = [...commandOf(name).args, '--json', `${STAGE}/${name}.json`];
  return spawnSync(process.execPath, words, { cwd: ROOT, stdio: 'inherit' }).status === 0;
}

function rounded(_key: string, value: unknown): unknown {
  return typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(5)) : value;
}
