/**
 * Take-overs over a bad network, against writers that live on. See test/support/takeover-scenario.ts. `installs`
 * looks at one rule more, which mutants of `take-over` break to reach what stands behind it; `losses` has more
 * nodes that lose what they acknowledged.
 */
import { TakeOverLife } from '../../../support/takeover-scenario.ts';
import type { Arena } from './arena.ts';

const STEPS = 60;

function arenaWith(options: ConstructorParameters<typeof TakeOverLife>[1]): Arena {
  return {
    async runSeed(seed) {
      const life = new TakeOverLife(seed, options);
      for (let i = 0; i < STEPS && life.faults.length === 0; i += 1) life.step();
      life.finish();
      return life.faults;
    },
  };
}

export const takeOver = arenaWith({});
export const installs = arenaWith({ judgesInstalls: true });
export const losses = arenaWith({ losesWhatWasTold: true });
