/** Tests statements that run again after a miss: the fixed cases with the first seed, and random clients with each. */
import { RERUN_CASES } from '../../../support/engine/rerun-cases.ts';
import { compareReruns } from '../../../support/engine/rerun-scenario.ts';
import type { Arena } from './arena.ts';

export const reruns: Arena = {
  async runSeed(seed) {
    if (seed === 1) for (const run of Object.values(RERUN_CASES)) await run();
    await compareReruns(seed);
    return [];
  },
};
