/**
 * Rolls back the disks of one or two storage nodes at a time, between crashes and takeovers. See
 * test/support/storage/forgetful-scenario.ts.
 */
import { ForgetfulScenario } from '../../../support/storage/forgetful-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 40;

export const memory: Arena = {
  async runSeed(seed) {
    const scenario = new ForgetfulScenario(seed);
    for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) scenario.step();
    scenario.finish();
    return scenario.faults;
  },
};
