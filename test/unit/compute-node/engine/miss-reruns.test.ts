/** A statement that misses gives up the thread and runs again, and its client cannot tell. */
import { describe, expect, it } from 'vitest';
import { RERUN_CASES } from '../../../support/engine/rerun-cases.ts';
import { compareReruns } from '../../../support/engine/rerun-scenario.ts';

const SEEDS = Number(process.env.TIDEMARK_RERUN_SEEDS ?? 4);

describe('after a miss', () => {
  it.each(Object.entries(RERUN_CASES))('%s', (_name, run) => run());

  it.each(Array.from({ length: SEEDS }, (_, i) => i + 1))(
    'random clients get the results of plain SQLite (seed %i)',
    async (seed) => {
      const { awaited, fileHits } = await compareReruns(seed);
      expect(awaited).toBeGreaterThan(50);
      expect(fileHits > 0).toBe(seed % 2 === 0);
    },
  );
});
