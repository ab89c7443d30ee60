/** `npm run migrations` compares each way to migrate with plain SQLite, and prints the counts and the reasons for refusals. */
import { parseArgs } from 'node:util';
import { DRIVERS } from './drivers.ts';
import { describeVerdict, MAX_REFUSED_SHARE, Tally } from './verdict.ts';

const USAGE = `usage: npm run migrations -- [--seeds N] [--from S] [--only ${Object.keys(DRIVERS).join('|')}]
A run of one seed prints its SQL if the seed is not right.

Each driver is one way to migrate:
  migrate   runs the folder reader and the applier while connections break, commits or responses are lost,
            or a second command cuts in; the journal must then have each migration once
  online    also writes between the replay and the switch, and passes no option
  merge     follows the advice of each refusal: it migrates the other side, or declares what is true
  deploy    switches, rolls back and switches again; no warning excuses a difference

A seed is:
  right     if the result equals plain SQLite's, at once or after following a refusal's advice,
            and repeating a merge or migrate changes nothing
  warned    if the result differs, with a warning
  refused   if Tidemark still refused, and changed nothing
  wrong     otherwise, and if migrate refused

The exit code is 1 if a seed is wrong, or if over ${MAX_REFUSED_SHARE * 100}% of those that change no rows are refused or warned.`;
const PROGRESS_INTERVAL_SEEDS = 100;
/** Further wrong seeds get one line each. */
const MAX_DESCRIBED = 3;

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '200' },
    from: { type: 'string', default: '1' },
    only: { type: 'string' },
    help: { type: 'boolean', default: false },
  },
});
if (values.help) {
  console.log(USAGE);
  process.exit(0);
}
const [seeds, from] = [Number(values.seeds), Number(values.from)];
const drivers = Object.entries(DRIVERS).filter(([name]) => name === (values.only ?? name));
if (drivers.length === 0 || !Number.isSafeInteger(from) || !Number.isSafeInteger(seeds) || seeds < 1) {
  console.error(USAGE);
  process.exit(2);
}

let hasPassed = true;
for (const [name, driver] of drivers) {
  const [tally, shared] = [new Tally(), new Tally()];
  const startedAt = process.cpuUsage();
  for (let done = 1; done <= seeds; done += 1) {
    const seed = from + done - 1;
    const verdict = await driver(seed);
    tally.add(seed, verdict);
    if (verdict.onBothSides) shared.add(seed, verdict.onBothSides);
    if (verdict.onBothSides && seeds === 1) console.log(describeVerdict(name, seed, verdict.onBothSides));
    if (verdict.kind === 'wrong' && tally.counts.wrong > MAX_DESCRIBED)
      console.log(`${name}, seed ${seed}: wrong: ${verdict.problems[0]}`);
    else if (verdict.kind === 'wrong' || seeds === 1) console.log(describeVerdict(name, seed, verdict));
    if (done % PROGRESS_INTERVAL_SEEDS === 0 && done < seeds) console.error(`${name}: ${tally.summary()}`);
  }
  const { user, system } = process.cpuUsage(startedAt);
  if (Object.values(shared.counts).some((count) => count > 0))
    console.log([`With the migration on both sides: ${shared.summary()}`, ...shared.reasons()].join('\n'));
  if (tally.reasons().length > 0) console.log(['Reasons:', ...tally.reasons()].join('\n'));
  if (tally.counts.wrong > 0) console.log(`Wrong seeds: ${tally.wrongSeeds.join(', ')}`);
  console.log(
    `${name}: ${tally.summary()}; ${Math.round((user + system) / 1_000 / seeds)} ms of CPU time each`,
  );
  hasPassed &&= tally.hasPassed;
}
if (!hasPassed)
  console.log(
    `Failed: no seed may be wrong, and at most ${MAX_REFUSED_SHARE * 100}% of those that change no rows refused.`,
  );
process.exitCode = hasPassed ? 0 : 1;
