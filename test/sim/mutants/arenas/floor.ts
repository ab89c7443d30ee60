/**
 * The retention floor, raised while others change the register and read the past. See
 * test/support/floor-scenario.ts.
 */
import { FloorLife } from '../../../support/floor-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 400;

export const floor: Arena = {
  async runSeed(seed) {
    const life = new FloorLife(seed);
    for (let i = 0; i < STEPS && life.faults.length === 0; i += 1) await life.step();
    await life.finish();
    return life.faults;
  },
};
