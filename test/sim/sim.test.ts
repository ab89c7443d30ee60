/** Runs the simulator: 50 seeds in `npm test`, and 1,000 in the deep tier, some of them twice. */
import { beforeAll, describe, it } from 'vitest';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/sim-process.ts';

const isDeep = process.env.TIDEMARK_TEST_TIER !== 'quick';
const SEEDS = isDeep ? 1_000 : 50;

describe('the simulator', { timeout: SIM_TIMEOUT_MS }, () => {
  beforeAll(compileSim, SIM_TIMEOUT_MS);

  it(`finds nothing wrong in ${SEEDS} seeds`, () => sim('--seeds', String(SEEDS)));

  if (isDeep)
    it('repeats the same events for the same seed in another process', () =>
      sim('determinism', '--seeds', '5', '--from', '7'));
});
