/** Runs a sample of the seeds of `npm run migrations`. */
import { expect, it } from 'vitest';
import { DRIVERS } from '../../../migrations/drivers.ts';
import { describeVerdict, Tally } from '../../../migrations/verdict.ts';
import { scaledRuns } from '../../../support/property-runs.ts';

const SEEDS = scaledRuns(150);

it.each(Object.entries(DRIVERS))(
  "%s gives plain SQLite's result, and seldom refuses",
  async (name, driver) => {
    // A seed of this driver migrates three times.
    const seeds = name === 'online' ? SEEDS / 3 : SEEDS;
    const tally = new Tally();
    for (let seed = 1; seed <= seeds; seed += 1) {
      const verdict = await driver(seed);
      expect(verdict.kind, describeVerdict(name, seed, verdict)).not.toBe('wrong');
      tally.add(seed, verdict);
    }
    expect(tally.hasPassed, [tally.summary(), ...tally.reasons()].join('\n')).toBe(true);
  },
);
