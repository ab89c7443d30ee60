/**
 * `npm run search -- --minutes N [--only PART,…] [--from SEED]` runs the randomized tests with new seeds. It
 * ends with the command that repeats each failure, and then with exit code 1.
 */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { closeSync, mkdirSync, openSync, readFileSync, rmSync } from 'node:fs';
import { parseArgs } from 'node:util';
import { PARTS } from './parts.ts';
import { type FinishedRound, type Round, search } from './search.ts';

const NAMES = PARTS.map(({ name }) => name);
const LOGS = 'build/search/logs';
const USAGE = `usage: npm run search -- [--minutes N] [--only PART,…] [--from SEED]
parts: ${NAMES.join(', ')}

The parts share the time equally, in rounds, and the last round may end a few minutes late. The search ends
with the command that repeats each failed round, and keeps that round's output in ${LOGS}.

These variables give single tests other seeds or more work:
  SEED                              the seed of the samples
  TIDEMARK_PROPERTY_SEED            the seed of the property tests
  TIDEMARK_PROPERTY_SCALE           a factor for the number of their cases
  TIDEMARK_POWER_CUTS               the power cuts of power-cuts-under-load.test.ts
  TIDEMARK_TEST_CUSTOMERS           the customers of tenants/platform.test.ts; 60 by default
  TIDEMARK_TEST_MEMORY_MIB=384,160  the limits of memory-cap.test.ts; 512 MiB each by default
  TIDEMARK_TEST_MEMORY_LOAD         a factor for its data
These set a number of seeds:
  TIDEMARK_COPY_SEEDS               local copies
  TIDEMARK_RERUN_SEEDS              reruns after a miss
  TIDEMARK_CACHE_SEEDS              cache files
  TIDEMARK_MERGE_SEEDS              the bases of merges
  TIDEMARK_FATE_SEEDS               replaced rows in deployments
  HISTORY_SEEDS                     restores after drills, losses, resets and drops
  SALVAGE_SEEDS                     salvaged histories`;
/** New seeds are above those of the fixed samples, and stay within 31 bits. */
const [MIN_SEED, MAX_SEED] = [1_000_000, 1_000_000_000];
const SHOWN_LINES = 25;

function refuse(): never {
  console.error(USAGE);
  process.exit(2);
}

function readOptions(): { minutes: number; only: readonly string[]; firstSeed: number } {
  try {
    const { values } = parseArgs({
      options: {
        minutes: { type: 'string', default: '60' },
        only: { type: 'string', multiple: true, default: NAMES },
        from: { type: 'string', default: String(randomInt(MIN_SEED, MAX_SEED)) },
        help: { type: 'boolean', default: false },
      },
    });
    if (values.help) {
      console.log(USAGE);
      process.exit(0);
    }
    const only = values.only.flatMap((names) => names.split(','));
    return { minutes: Number(values.minutes), only, firstSeed: Number(values.from) };
  } catch {
    return refuse();
  }
}

function logOf({ part, seed }: Round): string {
  return `${LOGS}/${part}-${seed}.log`;
}

/** Ctrl-C also reaches the round's processes. The search then reports what it has found so far. */
let isInterrupted = false;
process.once('SIGINT', () => {
  isInterrupted = true;
});

async function run(round: Round): Promise<boolean> {
  console.log(round.command);
  const log = openSync(logOf(round), 'w');
  const [code] = await once(spawn(round.command, { shell: true, stdio: ['ignore', log, log] }), 'exit');
  closeSync(log);
  return code === 0;
}

const { minutes, only, firstSeed } = readOptions();
if (!(minutes > 0) || !Number.isSafeInteger(firstSeed) || only.some((name) => !NAMES.includes(name)))
  refuse();
mkdirSync(LOGS, { recursive: true });

const parts = PARTS.filter(({ name }) => only.includes(name));
const rounds: FinishedRound[] = [];
const nowMs = (): number => performance.now();
for await (const round of search({ parts, firstSeed, durationMs: minutes * 60_000, nowMs, run })) {
  if (isInterrupted) break;
  rounds.push(round);
  console.log(`  ${round.hasPassed ? 'passed' : 'FAILED'} after ${Math.round(round.tookMs / 1_000)} s`);
  if (round.hasPassed) rmSync(logOf(round));
  else console.log(readFileSync(logOf(round), 'utf8').split('\n').slice(-SHOWN_LINES).join('\n'));
}

const failures = rounds.filter(({ hasPassed }) => !hasPassed);
for (const round of failures)
  console.log(`FAILED ${round.part}\n  output: ${logOf(round)}\n  repeat: ${round.command}`);
const counts = parts.map(({ name }) => `${name} ${rounds.filter(({ part }) => part === name).length}`);
console.log(`search: ${rounds.length} rounds (${counts.join(', ')}), ${failures.length} failed`);
if (failures.length > 0) process.exitCode = 1;
else if (isInterrupted) process.exitCode = 130;
