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
const USAGE = `usage: npm run search -- [--minutes N] [--only PART,…] [--from SEED]\nparts: ${NAMES.join(', ')}`;
const LOGS = 'build/search/logs';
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
      },
    });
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
