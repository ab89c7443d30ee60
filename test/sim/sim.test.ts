/** Runs the simulator: seeds 1 and 2 in `npm test`, and 3 to 24 in the deep tier, some twice. */
import { beforeAll, describe, it } from 'vitest';
import { sampleSeed } from '../support/sample-seed.ts';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/processes/sim-process.ts';

describe('the simulator', { timeout: SIM_TIMEOUT_MS }, () => {
  beforeAll(compileSim, SIM_TIMEOUT_MS);

  if (process.env.TIDEMARK_TEST_TIER === 'quick') {
    it('finds nothing wrong in seeds 1 and 2', () => sim('--seeds', '2', '--workers', '1'));
    return;
  }

  it('finds nothing wrong in seeds 3 to 24', () => sim('--from', '3', '--seeds', '22'));

  it('finds nothing wrong in 10 seeds of several regions', () =>
    sim('regions', '--seeds', '10', '--from', String(sampleSeed())));

  it('keeps committing in 6 seeds whose faults last for ever', () => sim('liveness', '--seeds', '6'));

  it('serves through a node without volumes whose fourth storage node has a hung disk', () =>
    sim('liveness', '--seeds', '1', '--from', '910038'));

  it('finds nothing wrong in 2 seeds of a deployment', () => sim('deployments', '--seeds', '2'));

  it('finds nothing wrong in 10 seeds of a name that is used again', () => sim('names', '--seeds', '10'));

  it('survives each episode of its operator, in 14 seeds', () => sim('operator', '--seeds', '14'));

  it('heals itself in 2 seeds whose storage nodes die for good', () =>
    sim('repair', '--seeds', '2', '--from', '5'));

  it('repeats the same events for the same seed in another process', () =>
    sim('determinism', '--seeds', '5', '--from', '7'));
});
