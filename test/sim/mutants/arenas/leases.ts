/**
 * Read leases while writers take a volume from each other and storage nodes restart. See
 * test/support/lease-scenario.ts.
 */
import { LeaseLife } from '../../../support/lease-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 1_000;

export const leases: Arena = {
  async runSeed(seed) {
    const life = new LeaseLife(seed);
    for (let i = 0; i < STEPS && life.faults.length === 0; i += 1) life.step();
    if (life.opened < 2 || life.held === 0) throw new Error(`seed ${seed} puts no lease to the test`);
    return life.faults;
  },
};
