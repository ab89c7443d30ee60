/**
 * Tests read leases while writers depose each other and storage nodes restart. See
 * test/support/log/lease-scenario.ts.
 */
import { LeaseScenario } from '../../../support/log/lease-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 1_000;

export const leases: Arena = {
  async runSeed(seed) {
    const scenario = new LeaseScenario(seed);
    for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) scenario.step();
    if (scenario.opened < 2 || scenario.held === 0) throw new Error(`seed ${seed} exercises no lease`);
    return scenario.faults;
  },
};
