/** Upgrades a cluster from release to release. See test/support/storage/level-scenario.ts. */
import { LevelScenario } from '../../../support/storage/level-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 2_000;

export const levels: Arena = {
  async runSeed(seed) {
    const scenario = new LevelScenario(seed);
    for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) scenario.step();
    if (scenario.faults.length === 0 && (scenario.raised === 0 || scenario.arrived === 0))
      throw new Error(`seed ${seed} exercises no level change`);
    return scenario.faults;
  },
};
