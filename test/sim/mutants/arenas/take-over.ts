/**
 * Tests takeovers over a lossy network while old writers keep running. See test/support/log/takeover-scenario.ts.
 * `installs` checks one more rule, which some `take-over` mutants must break to reach the rule behind it.
 * `losses` has more nodes that lose acknowledged data.
 */
import { TakeOverScenario } from '../../../support/log/takeover-scenario.ts';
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
export const losses = arenaWith({ losesAcknowledgedData: true });
