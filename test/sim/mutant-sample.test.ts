/** Runs a few mutants, chosen by the commit. */
import { it } from 'vitest';
import { compileSim, SIM_TIMEOUT_MS, sim } from '../support/sim-process.ts';

it('catches a sample of mutants', { timeout: SIM_TIMEOUT_MS }, async () => {
  await compileSim();
  await sim('mutants', '--sample', '4', '--within-s', '60');
});
