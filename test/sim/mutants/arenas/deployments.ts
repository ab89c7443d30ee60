/** A deployment in the simulator: test/sim/deployments/run-seed.ts. */
import { inMacrotask } from '../../cli/macrotask.ts';
import { runDeploymentSeed } from '../../deployments/run-seed.ts';
import type { Arena } from './arena.ts';

export function deployments(hint: Readonly<Record<string, unknown>>): Arena {
  return {
    runSeed: (seed) =>
      inMacrotask(() => {
        const { violation } = runDeploymentSeed(seed, hint);
        return violation === null ? [] : [`${violation.rule}: ${violation.message}`];
      }),
  };
}
