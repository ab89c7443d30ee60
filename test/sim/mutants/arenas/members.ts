/**
 * Tests storage cores during membership changes: newcomers, nodes that leave, and lost disks. See
 * test/support/storage/member-scenario.ts.
 */
import { MemberScenario } from '../../../support/storage/member-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 60;

export const members: Arena = {
  async runSeed(seed) {
    const scenario = new MemberScenario(seed);
    for (let i = 0; i < STEPS; i += 1) scenario.step();
    scenario.finish();
    return [];
  },
};
