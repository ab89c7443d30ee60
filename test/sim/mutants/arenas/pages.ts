/**
 * Tests storage cores on random timelines: writes that some nodes miss, backtracks, pins, garbage collection
 * and crashes. See test/support/storage/page-scenario.ts.
 */
import { PageScenario } from '../../../support/storage/page-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 60;

export const pages: Arena = {
  async runSeed(seed) {
    const scenario = new PageScenario(seed);
    for (let i = 0; i < STEPS; i += 1) scenario.step();
    scenario.settle();
    scenario.rewriteHistory();
    return [];
  },
};
