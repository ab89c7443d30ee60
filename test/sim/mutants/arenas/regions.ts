/** Several regions in the simulator: test/sim/regions/run-seed.ts. */
import { inMacrotask } from '../../cli/macrotask.ts';
import { runRegionSeed } from '../../regions/run-seed.ts';
import type { Arena } from './arena.ts';

export function regions(hint: Readonly<Record<string, unknown>>): Arena {
  return {
    runSeed: (seed) =>
      inMacrotask(() => {
        const { violation } = runRegionSeed(seed, hint);
        return violation === null ? [] : [`${violation.rule}: ${violation.message}`];
      }),
  };
}
