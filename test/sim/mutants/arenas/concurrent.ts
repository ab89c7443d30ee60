/** Concurrent transactions: fixed schedules, then random ones that are compared with a serial run. */
import { compareWithPlainSqlite } from '../../../support/features/concurrent/concurrent-order.ts';
import { compareWithSerialRun } from '../../../support/features/concurrent/concurrent-scenario.ts';
import { runSchedule, SCHEDULES } from '../../../support/features/concurrent/concurrent-schedules.ts';
import type { Arena } from './arena.ts';

let hasRunSchedules = false;

export const concurrent: Arena = {
  async runSeed(seed) {
    // The schedules do not depend on the seed.
    if (!hasRunSchedules) for (const schedule of Object.values(SCHEDULES)) await runSchedule(schedule);
    hasRunSchedules = true;
    await compareWithSerialRun(seed);
    await compareWithPlainSqlite(seed);
    return [];
  },
};
