/**
 * Raises the GC horizon while others change the register and read the past. See
 * test/support/log/floor-scenario.ts.
 */
import { FloorScenario } from '../../../support/log/floor-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 400;

export const floor: Arena = {
  async runSeed(seed) {
    const scenario = new FloorScenario(seed);
    for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) await scenario.step();
    await scenario.finish();
    return scenario.faults;
  },
};
