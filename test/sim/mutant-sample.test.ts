/** Runs a few mutants. They are named, so that a new row in the table does not change the sample. */
import { it } from 'vitest';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/sim-process.ts';

const SAMPLE = ['ack-at-vcl', 'ack-before-sync', 'scl-skips-gap', 'pgcl-is-maximum'];

it('catches a sample of mutants', { timeout: SIM_TIMEOUT_MS }, async () => {
  await compileSim();
  await sim('mutants', '--only', SAMPLE.join());
});
