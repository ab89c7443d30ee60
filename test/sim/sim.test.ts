/** Runs the simulator: seeds 1 to 25 in `npm test`, and 26 to 60 in the deep tier, some twice. */
import { beforeAll, describe, it } from 'vitest';
import { sampleSeed } from '../support/sample-seed.ts';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/sim-process.ts';

const isDeep = process.env.TIDEMARK_TEST_TIER !== 'quick';
const [FIRST, LAST] = isDeep ? [26, 60] : [1, 25];
const REGION_SEEDS = isDeep ? 8 : 2;

describe('the simulator', { timeout: SIM_TIMEOUT_MS }, () => {
  beforeAll(compileSim, SIM_TIMEOUT_MS);

  it(`finds nothing wrong in seeds ${FIRST} to ${LAST}`, () =>
    sim('--from', String(FIRST), '--seeds', String(LAST - FIRST + 1)));

  it(`finds nothing wrong in ${REGION_SEEDS} seeds of several regions`, () =>
    sim('regions', '--seeds', String(REGION_SEEDS), '--from', String(sampleSeed() + (isDeep ? 2 : 0))));

  if (isDeep) it('finds nothing wrong in 2 seeds of a deployment', () => sim('deployments', '--seeds', '2'));

  if (isDeep)
    it('repeats the same events for the same seed in another process', () =>
      sim('determinism', '--seeds', '5', '--from', '7'));
});
