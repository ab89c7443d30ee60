/** A story in the simulator, by default test/sim/deployments/run-seed.ts. */
import { inMacrotask } from '../../cli/macrotask.ts';
import type { StoryResult } from '../../cli/story.ts';
import { runDeploymentSeed } from '../../deployments/run-seed.ts';
import type { Arena } from './arena.ts';

export function deployments(
  hint: Readonly<Record<string, unknown>>,
  play: (seed: number, bias: object) => StoryResult = runDeploymentSeed,
): Arena {
  return {
    runSeed: (seed) =>
      inMacrotask(() => {
        const { violation } = play(seed, hint);
        return violation === null ? [] : [`${violation.rule}: ${violation.message}`];
      }),
  };
}
