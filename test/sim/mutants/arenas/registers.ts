/** Moves a volume's registers while messages are lost. See test/support/storage/register-scenario.ts. */
import { RegisterScenario } from '../../../support/storage/register-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 150;

export const registers: Arena = {
  async runSeed(seed) {
    const scenario = new RegisterScenario(seed);
    for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) await scenario.step();
    return scenario.faults;
  },
};
