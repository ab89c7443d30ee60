/**
 * Take-overs over a bad network, against writers that live on. See test/support/takeover-scenario.ts. `installs`
 * looks at one rule more, which mutants of `take-over` break to reach what stands behind it; `losses` has more
 * nodes that lose what they acknowledged.
 */
import { TakeOverScenario } from '../../../support/takeover-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 60;

function arenaWith(options: ConstructorParameters<typeof TakeOverScenario>[1]): Arena {
  return {
    async runSeed(seed) {
      const scenario = new TakeOverScenario(seed, options);
      for (let i = 0; i < STEPS && scenario.faults.length === 0; i += 1) scenario.step();
      scenario.finish();
      return scenario.faults;
    },
  };
}

export const takeOver = arenaWith({});
export const installs = arenaWith({ judgesInstalls: true });
export const losses = arenaWith({ losesWhatWasTold: true });
