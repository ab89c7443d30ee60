/** A volume's registers, which move while messages are lost. See test/support/register-scenario.ts. */
import { RegisterLife } from '../../../support/register-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 150;

export const registers: Arena = {
  async runSeed(seed) {
    const life = new RegisterLife(seed);
    for (let i = 0; i < STEPS && life.faults.length === 0; i += 1) await life.step();
    return life.faults;
  },
};
