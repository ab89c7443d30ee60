/** A writer's quorums while a PG's members change. See test/support/quorum-scenario.ts. */
import fc from 'fast-check';
import { LIVES, QuorumLife } from '../../../support/quorum-scenario.ts';
import type { Arena } from './arena.ts';

const LIVES_PER_SEED = 10;

export const quorums: Arena = {
  async runSeed(seed) {
    for (const ops of fc.sample(LIVES, { seed, numRuns: LIVES_PER_SEED })) {
      const life = new QuorumLife();
      for (const next of ops) life.run(next);
      life.settle();
    }
    return [];
  },
};
