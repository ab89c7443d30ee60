/**
 * Tests the journal and its store under power cuts, torn writes and damage. See
 * test/sim/disk/journal-scenario.ts.
 */
import { JournalScenario } from '../../disk/journal-scenario.ts';
import { inMacrotask } from '../../cli/macrotask.ts';
import type { Arena } from './arena.ts';

const DISKS = 10;

export const journal: Arena = {
  runSeed: (seed) =>
    inMacrotask(() => {
      const faults: string[] = [];
      for (let disk = 0; disk < DISKS && faults.length === 0; disk += 1) {
        const scenario = new JournalScenario(seed * DISKS + disk);
        scenario.run();
        faults.push(...scenario.faults);
      }
      return faults;
    }),
};
