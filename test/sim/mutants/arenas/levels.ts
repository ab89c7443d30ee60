/** A cluster that goes from release to release. See test/support/level-scenario.ts. */
import { LevelLife } from '../../../support/level-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 2_000;

export const levels: Arena = {
  async runSeed(seed) {
    const life = new LevelLife(seed);
    for (let i = 0; i < STEPS && life.faults.length === 0; i += 1) life.step();
    if (life.faults.length === 0 && (life.raised === 0 || life.arrived === 0))
      throw new Error(`seed ${seed} puts no level to the test`);
    return life.faults;
  },
};
