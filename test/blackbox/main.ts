/**
 * `npm run blackbox -- --seed N --seconds S [--runs R] [--regions]`: real clients against a real cluster behind
 * nginx, or against two regions.
 * Progress goes to stderr and one line for each run to stdout. The exit code is 1 after a violation.
 */
import { parseArgs } from 'node:util';
import { sampleSeed } from '../support/sample-seed.ts';
import { isNginxInstalled } from '../support/network/nginx.ts';
import { type Event, eventsOf } from './history.ts';
import { runRegions } from './regions/run.ts';
import { run } from './run.ts';

const USAGE = `usage: npm run blackbox -- [OPTIONS]
  --seed N      fixes the choices of the operator and the clients, but not their timing
  --seconds S   a run lasts at least this long (60), and until the operator has performed each action once
  --runs R      the number of runs, with consecutive seeds
  --regions     uses two regions, each behind nginx
  --verbose     also counts the errors that clients got
It needs nginx. A run that fails keeps its history, logs and data, and prints where they are.`;
const MAX_SHOWN_VIOLATIONS = 15;

function tally(names: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  const sorted = [...counts].sort(([, a], [, b]) => b - a);
  return sorted.map(([name, count]) => `${count} ${name}`).join(', ') || 'none';
}

function summary(history: readonly Event[]): string {
  return [
    `transactions: ${tally(eventsOf(history, 'end').map(({ outcome }) => outcome))}`,
    `sessions: ${tally(eventsOf(history, 'session').map(({ result }) => result))}`,
    `${eventsOf(history, 'read').length} reads`,
    `${eventsOf(history, 'act').length} operator acts`,
  ].join('; ');
}

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: String(sampleSeed()) },
    seconds: { type: 'string', default: '60' },
    runs: { type: 'string', default: '1' },
    regions: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
});
if (values.help) {
  console.log(USAGE);
  process.exit(0);
}
if (![values.seed, values.seconds, values.runs].every((text) => /^\d+$/.test(text))) refuse(USAGE);
if (!isNginxInstalled()) refuse('The black-box test needs nginx. On Debian: apt-get install nginx');
// Every child process ends when this one does.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(130));

const [firstSeed, seconds, runs] = [Number(values.seed), Number(values.seconds), Number(values.runs)];
let failed = 0;
for (let seed = firstSeed; seed < firstSeed + runs; seed += 1) {
  const startedMs = performance.now();
  const elapsed = (): string => `${((performance.now() - startedMs) / 1_000).toFixed()} s`;
  const progress = (line: string): void => console.error(`  seed ${seed}, ${elapsed()}: ${line}`);
  progress(
    values.regions ? 'starting two regions' : 'starting six storage nodes, three compute nodes and nginx',
  );
  const { history, violations, kept } = await (values.regions ? runRegions : run)({
    seed,
    seconds,
    progress,
  });
  if (values.verbose)
    progress(`errors: ${tally(eventsOf(history, 'error').map(({ code }) => code ?? 'broken connection'))}`);
  for (const violation of violations.slice(0, MAX_SHOWN_VIOLATIONS)) console.log(`VIOLATION ${violation}`);
  if (kept.length > 0) console.log(`history, logs and data: ${kept.join(' ')}`);
  console.log(`blackbox seed ${seed}: ${summary(history)}; ${elapsed()}; ${violations.length} violations`);
  if (violations.length > 0) failed += 1;
}
console.log(`blackbox: ${runs - failed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
