/** Tests reads on a reader thread while other connections commit. See test/support/engine/reader-scenario.ts. */
import { ReaderScenario } from '../../../support/engine/reader-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 60;

export const readers: Arena = {
  async runSeed(seed) {
    const scenario = await ReaderScenario.create(seed);
    for (let i = 0; i < STEPS; i += 1) scenario.step();
    return [];
  },
};
